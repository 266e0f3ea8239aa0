//! Notices to reinstall dependencies after a landing has changed them.

use std::fs::File;
use std::time::{Duration, SystemTime};

use crate::support::conversation::{Conversation, told};
use crate::support::project::{Gate, Project};

const NOTICE: &str = "Dependencies have changed";
const START: &str = r#"put .gitignore node_modules; put package-lock.json {}; change package.json '{"version":"1"}'"#;
const ADD_DEPENDENCY: &str = r#"change package.json '{"dependencies":{"left-pad":"1"}}'"#;

/// Runs a script as the agent in `dir`, and returns the notices that it printed.
#[track_caller]
fn notices(project: &Project, dir: &str, script: &str) -> Vec<String> {
    let text = project.expect(dir, 0, script).text();
    text.lines()
        .filter(|line| line.contains(NOTICE))
        .map(str::to_owned)
        .collect()
}

#[test]
fn each_checkout_is_notified_once_when_the_change_reaches_it() {
    let project = Project::new(&format!("{START}; branch ann; branch bob; branch cid"));
    assert!(notices(&project, "ann", &format!("{ADD_DEPENDENCY}; land; agentcoord status")).is_empty());

    // The main checkout has the change at once. A note that --quiet hides doesn't count.
    let person = project.person("repo");
    assert_eq!(person.run(&["--quiet", "status"]).stderr, "");
    let expected = format!(
        "note: {NOTICE} in {}: ann landed changes to package.json. Reinstall before you build or test there, probably \
         with `npm install`.\n",
        project.path("repo").display()
    );
    assert_eq!(person.run(&["status"]).stderr, expected);
    assert_eq!(person.run(&["status"]).stderr, "");
    assert_eq!(
        notices(&project, "repo", "agentcoord status; agentcoord status").len(),
        1
    );

    // A worktree gets it through its own landing, or by branching from main again.
    assert!(notices(&project, "bob", "agentcoord status; change b b; agentcoord status").is_empty());
    assert_eq!(notices(&project, "bob", "land").len(), 1);
    assert!(notices(&project, "bob", "change c c; land").is_empty());
    assert_eq!(
        notices(
            &project,
            "cid",
            "git switch --quiet --create next main; agentcoord status"
        )
        .len(),
        1
    );

    project.sh("repo", "branch dot");
    assert!(notices(&project, "dot", "agentcoord status").is_empty());
    assert_eq!(person.data(&["inbox"])["items"], serde_json::json!([]));
}

#[test]
fn hook_combines_the_landings_of_a_batch_into_one_notice() {
    let project = Project::new(&format!("{START}; branch ann; branch bob; branch cid")).with_check(Gate::WAIT);
    let gate = Gate::new(&project);
    let coder = Conversation {
        terminal: project.person("repo"),
        root: project.path("repo"),
        program: "claude-code",
        session: "one",
        subagent: None,
    };

    project.expect("cid", 6, "change c c; agentcoord land --wait 0");
    gate.wait_for_arrival();
    project.expect("ann", 6, &format!("{ADD_DEPENDENCY}; agentcoord land --wait 0"));
    project.expect("bob", 6, "change 'my api/poetry.lock' x; agentcoord land --wait 0");
    assert_eq!(told(&coder.shell("PostToolUse", "true")), "");
    gate.open();
    project.land("ann", 0);
    project.land("bob", 0);

    let response = coder.shell("PostToolUse", "true");
    for part in [
        "ann and bob landed changes to \"my api/poetry.lock\" and package.json.",
        "`(cd './my api' && poetry install)` and `npm install`.",
    ] {
        assert!(told(&response).contains(part), "{response}");
    }

    assert_eq!(told(&coder.shell("PostToolUse", "true")), "");
    let shell = project.person("repo").variable("CLAUDE_CODE_SESSION_ID", "one");
    assert!(!shell.run(&["status"]).stderr.contains(NOTICE));
}

#[test]
fn nobody_is_notified_without_something_to_install() {
    let project = Project::new(&format!("{START}; branch ann"));

    let harmless = "put Cargo.lock x; change go.mod x";
    project.sh("ann", &format!("{harmless}; land"));
    assert!(notices(&project, "repo", "agentcoord status").is_empty());

    // Someone has already reinstalled.
    project.sh(
        "ann",
        &format!("{ADD_DEPENDENCY}; land; put ../repo/node_modules/.package-lock.json {{}}"),
    );
    let receipt = File::open(project.path("repo/node_modules/.package-lock.json")).unwrap();
    receipt
        .set_modified(SystemTime::now() + Duration::from_secs(5))
        .unwrap();
    assert!(notices(&project, "repo", "agentcoord status").is_empty());

    // That install doesn't cover a later change.
    receipt.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    project.sh(
        "ann",
        r#"change package.json '{"dependencies":{"left-pad":"2"}}'; land"#,
    );
    assert_eq!(notices(&project, "repo", "agentcoord status").len(), 1);
}
