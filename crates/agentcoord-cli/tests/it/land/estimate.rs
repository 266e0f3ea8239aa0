//! The estimate of the wait in the merge queue.

use serde_json::Value;

use crate::support::project::{Gate, Project};

#[test]
fn wait_is_estimated_once_a_check_has_passed() {
    let project = Project::new("branch ann; branch bob").with_check(&format!("test ! -e slow || {}", Gate::WAIT));
    let gate = Gate::new(&project);
    let durations = project.path("repo/.git/agentcoord/land/check-durations");

    project.sh("bob", "change b b; land");
    let recorded: Value = serde_json::from_slice(&std::fs::read(&durations).unwrap()).unwrap();
    assert_eq!(recorded["main"].as_array().unwrap().len(), 1);

    project.expect("ann", 6, "change slow x; agentcoord land --wait 0");
    gate.wait_for_arrival();
    std::fs::write(&durations, "damaged").unwrap();
    let unknown = project.expect("ann", 6, "agentcoord land --wait 0").text();
    assert!(
        unknown.contains("Checking ann") && !unknown.contains("left"),
        "{unknown}"
    );

    // Pretend that checks take half an hour.
    std::fs::write(&durations, r#"{"main":[{"secs":1829,"nanos":0}]}"#).unwrap();
    project
        .expect("ann", 6, "agentcoord land --wait 0")
        .assert_mentions(&["). About ", "m left."]);
    let behind = project
        .expect("bob", 6, "change c c; agentcoord --json land --wait 0")
        .data();
    assert!(
        (1_830..=3_658).contains(&behind["estimated_seconds"].as_u64().unwrap()),
        "{behind}"
    );

    project
        .expect("repo", 0, "agentcoord status")
        .assert_mentions(&["bob (bob, waiting, about "]);
    let status = project.person("repo").data(&["status"]);
    assert!(
        (1..=1_829).contains(&status["landing"][0]["estimated_seconds"].as_u64().unwrap()),
        "{status}"
    );

    gate.open();
    project.land("bob", 0);
}
