//! A person edits and tries the commands that `init` proposes.

use crate::support::project::Project;

#[test]
fn person_can_edit_and_try_the_proposal_before_anything_is_written() {
    let project = Project::without_check("change Makefile test: '\t@echo no | tr a-z A-Z; false'");
    let answers = ["t", "e", "grep -c \"it's\" made", "echo \"it's\" > made", "t", "y"];

    let output = project.person("repo").typing(&answers.join("\n"), &["init"]);

    let (before, after) = output.stderr.split_once("Run the tests with [make test]").unwrap();
    assert!(before.contains("NO") && before.contains("check failed"), "{before}");
    assert!(after.contains("check passed"), "{after}");
    assert_eq!(output.exit, 0);
    // What was typed has been written and approved.
    project.sh("repo", "save init; agentcoord try --head; test ! -e made");
}

#[test]
fn missing_check_is_mentioned_and_can_be_entered() {
    let project = Project::without_check("");
    let person = project.person("repo");

    let output = person.run(&["init", "--host", "codex", "--yes"]);
    assert!(output.exit == 0 && output.stdout.contains("No test command was found"));

    let output = person.typing("e\ntrue\n\ny", &["init"]);
    assert!(!output.stdout.contains("No test command"), "{}", output.stdout);
    project.sh("repo", "agentcoord try --head");
}
