//! Tests `land --pr --no-wait`, which merges the pull request in the background.

use serde_json::Value;

use crate::TOPIC;
use crate::fixture::Project;

/// Runs an `agentcoord` command in `topic`, and returns the task that it prints.
fn run_task_command(project: &Project, arguments: &str) -> Value {
    let output = project.sh("topic", &format!("agentcoord --json tasks {arguments} 2> /dev/null"));
    serde_json::from_str::<Value>(&output).unwrap()["data"]["task"].take()
}

/// Claims a new task, and returns its ID.
pub(crate) fn claim_task(project: &Project) -> String {
    run_task_command(project, "add 'Add a page'");
    run_task_command(project, "claim")["id"].as_str().unwrap().to_owned()
}

pub(crate) fn task_status(project: &Project, task: &str) -> Value {
    run_task_command(project, &format!("show {task}"))["status"].take()
}

#[test]
fn the_task_is_completed_when_the_pull_request_is_merged() {
    let project = Project::new(TOPIC);
    let task = claim_task(&project);
    project.sh("topic", "agentcoord land --pr --no-wait; land");

    project.assert_main_has("log ours");
    assert_eq!(project.list_pull_requests(), ["topic into main: merged"]);
    assert_eq!(task_status(&project, &task), "completed");
}

#[test]
fn the_task_is_handed_back_when_the_pull_request_is_blocked() {
    let project = Project::new(TOPIC);
    let task = claim_task(&project);
    project.github.state().is_blocked = true;

    let output = project.expect("topic", 5, "agentcoord land --pr --no-wait; land --pr");
    assert!(output.contains("waiting for a review"), "{output}");
    project.assert_main_has("log");
    assert_eq!(task_status(&project, &task), "claimed");

    project.github.state().is_blocked = false;
    project.sh("topic", "agentcoord land --pr --no-wait; land");
    project.assert_main_has("log ours");
    assert_eq!(project.list_pull_requests(), ["topic into main: merged"]);
    assert_eq!(task_status(&project, &task), "completed");
}

#[test]
fn stacked_commits_land_once_in_a_squash_only_repository() {
    let project = Project::new("branch first; append first first; branch topic; append log one");
    project.github.state().only_method = Some("SQUASH");

    // Everything is queued before the first merge, so the second submission of `topic` replaces the first.
    project.sh(
        "first",
        "pause_landing --pr
        cd ../topic; agentcoord land --pr --no-wait
        append log two; agentcoord land --pr --no-wait
        git switch --quiet --create stacked; append log three; agentcoord land --pr --no-wait
        resume_landing
        land",
    );

    project.assert_main_has("first log");
    assert_eq!(project.on_server("git show main:log"), "start one two three");
    assert_eq!(
        project.list_pull_requests(),
        ["first", "topic", "stacked"].map(|branch| format!("{branch} into main: merged"))
    );
}
