//! A failed check is blamed on the branch or on the target, whichever is at fault.

use serde_json::Value;

use crate::support::project::Project;

const CHECK: &str = "echo >> $TOP/checks; echo 3 skipped; test ! -e bad && test ! -e $TOP/outage";

fn count_threads(project: &Project) -> usize {
    let inbox = project.person("repo").data(&["inbox"]).to_string();
    inbox.matches("without any branch on top").count()
}

#[test]
fn broken_target_is_reported_once_and_a_repair_still_lands() {
    let project = Project::new("change bad x; branch ann; branch bob").with_check(CHECK);

    for agent in ["ann", "bob"] {
        let failed = project.expect(agent, 8, &format!("change {agent} x; land --json"));
        assert_eq!(failed.data()["target_fails"], true);
    }
    assert_eq!((project.count_lines("checks"), count_threads(&project)), (4, 1));

    let repaired = project.expect("bob", 0, "git rm -q bad; save repair; land");
    repaired.assert_mentions(&["| 3 skipped"]);
    assert_eq!(count_threads(&project), 0);
    project.land("ann", 0);
}

#[test]
fn branch_is_blamed_once_the_target_passes_again() {
    let project = Project::new("branch ann; touch ../outage").with_check(CHECK);
    let blames_target = |script: &str| project.expect("ann", 8, script).data()["target_fails"].take();

    assert_eq!(blames_target("change bad x; land --json"), true);
    assert_eq!(blames_target("rm ../outage; land --json"), false);

    // The target's pass is known by now.
    let checks = project.count_lines("checks");
    assert_eq!(blames_target("change g g; land --json"), false);
    assert_eq!(project.count_lines("checks"), checks + 1);
}

#[test]
fn flake_on_the_target_is_not_held_against_it_later() {
    let project = Project::new("branch ann; branch bob; touch ../outage").with_check(CHECK);
    project.expect("ann", 8, "change a a; land");

    let failed = project.expect("bob", 8, "rm ../outage; change bad x; land --json");

    assert_eq!(failed.data()["target_fails"], false);
}

#[test]
fn broken_target_costs_a_workers_task_no_attempt() {
    let project = Project::new("change bad x; branch ann").with_check(CHECK);
    let script = "agentcoord tasks add one --max-attempts 1; change g g
        agentcoord tasks work --limit 1 -- agentcoord land || true";

    project.sh("ann", script);

    let task: Value = project.person("repo").data(&["tasks", "list"])["items"][0].take();
    assert_eq!(
        (&task["status"], &task["attempt"]),
        (&"scheduled".into(), &0.into()),
        "{task}"
    );
}
