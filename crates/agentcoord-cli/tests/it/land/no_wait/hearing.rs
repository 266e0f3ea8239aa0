//! The agent hears each outcome once, and a person hears of the failures that it leaves behind.

use super::scene::Scene;

#[test]
fn only_the_agents_next_command_reports_the_outcome() {
    let scene = Scene::new("change f new");
    scene.finish();

    assert_eq!(scene.person("ann").run(&["locks"]).stderr, "");
    assert_eq!(scene.agent("repo").run(&["me"]).stderr, "");
    assert_eq!(scene.agent("ann").run(&["--quiet", "locks"]).stderr, "");

    // Even a command that fails reports it.
    scene
        .expect("ann", 3, "agentcoord tasks show 00000000")
        .assert_mentions(&["ann has landed", "\"one\""]);
    assert_eq!(scene.hear(), "");
    assert!(!scene.hook("PostToolUse").contains("landed"));
}

#[test]
fn hook_after_a_tool_reports_the_outcome_and_the_one_before_does_not() {
    let scene = Scene::new("change f new");
    scene.finish();

    assert!(!scene.hook("PreToolUse").contains("landed"));
    assert!(!scene.hook("Stop").contains("landed"));
    assert!(scene.hook("PostToolUse").contains("ann has landed"));
    assert_eq!(scene.hear(), "");
}

#[test]
fn failure_keeps_the_turn_going_and_reaches_the_inbox_if_the_agent_stops_anyway() {
    let scene = Scene::new("change bad x");
    // This uses up the reminder of claimed tasks.
    scene.hook("Stop");
    scene.finish();

    let response = scene.hook("Stop");
    assert!(
        response.contains("\"block\"") && response.contains("ann didn't land"),
        "{response}"
    );
    assert_eq!(scene.inbox(), "[]");

    // The task has left the queue, so it's the agent's again.
    assert!(scene.hook("Stop").contains("You still hold task"));
    assert_eq!(scene.hook("Stop"), "");
    assert!(scene.inbox().contains("ann didn't land: the check failed"));
}

#[test]
fn failure_after_the_agent_has_left_reaches_the_inbox_and_the_task() {
    let scene = Scene::new("change bad x");
    scene.hook("SessionEnd");
    assert_eq!(scene.statuses(), ["claimed", "pending"]);

    scene.finish();

    assert!(scene.inbox().contains("ann didn't land: the check failed"));
    let task = scene.task("one");
    assert!(task["error"].as_str().unwrap().contains("ann didn't land"), "{task}");
    assert_ne!(task["status"], "claimed");
}
