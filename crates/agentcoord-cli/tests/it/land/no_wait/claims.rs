//! What becomes of the task, and of those that depend on it.

use super::scene::Scene;
use crate::support::project::{Project, expect_exit};

const DEPENDENT_PLAN: &str =
    "agentcoord tasks add two --depends-on $(agentcoord tasks add one -o id); agentcoord tasks claim";

#[test]
fn queued_task_is_handed_off_and_the_worktree_is_left_alone() {
    let scene = Scene::new("change f new");
    let one = scene.id("one");
    scene.queued.assert_mentions(&["queued ann", &one, &scene.id("two")]);

    scene
        .expect("ann", 5, &format!("agentcoord tasks done {one}"))
        .assert_mentions(&["merge queue"]);
    scene
        .expect("ann", 0, "agentcoord me")
        .assert_mentions(&["waiting to land"]);
    let reminder = scene.hook("Stop");
    assert!(
        reminder.contains(&scene.id("two")) && !reminder.contains(&one),
        "{reminder}"
    );

    // Main moves, so the branch lands under a new ID.
    scene.sh("repo", "change other x");
    let state = "git rev-parse HEAD; ls; cksum < $(git rev-parse --git-path index)";
    let before = scene.sh("ann", state);
    scene.finish();

    assert_eq!(scene.sh("ann", state), before);
    assert_eq!(scene.log(), "start, other, f");
    assert_eq!(scene.statuses(), ["completed", "claimed"]);
    assert_eq!(scene.task("one")["claimed_by"], "ann");
}

#[test]
fn next_branch_can_start_from_main_from_the_queued_one_or_be_the_same() {
    for start in ["git switch -qc next main", "git switch -qc next", "true"] {
        let scene = Scene::new("change f new");
        // More commits on the same branch would otherwise count as part of its first task.
        let task = format!("--task {}", scene.id("two"));
        let task = if start == "true" { task.as_str() } else { "" };
        scene
            .expect(
                "ann",
                0,
                &format!("{start}; change g g; agentcoord land --no-wait --squash {task}"),
            )
            .assert_mentions(&["queued", &scene.id("two")]);
        scene.sh("repo", "change other x");

        let waiting = scene.start("ann", "land");
        scene.finish();
        let output = expect_exit(waiting, 0).text() + &scene.hear();

        assert_eq!(scene.log(), "start, other, f, g", "{start}");
        assert_eq!(scene.statuses(), ["completed", "completed"], "{start}");
        assert!(!output.contains("didn't land"), "{output}");
        assert_eq!(scene.sh("ann", "git branch --list 'ann-*'"), "");
    }
}

#[test]
fn claim_outlives_the_session_and_the_lease() {
    let plan = "agentcoord tasks add one; agentcoord tasks claim --ttl 10m";
    let scene = Scene::with_plan(plan, "change f new");
    assert!(scene.task("one")["deadline"].is_null());

    scene.sh("ann", "agentcoord agents deregister");
    scene.expect("repo", 6, "agentcoord tasks claim");
    scene.finish();

    assert_eq!(scene.show("f"), "new");
    assert_eq!(scene.task("one")["status"], "completed");
    assert_eq!(scene.inbox(), "[]");
    let agents = scene.person("repo").data(&["agents"]).to_string();
    assert!(
        !agents.contains("\"ann\"") && !agents.contains("merge-queue"),
        "{agents}"
    );
}

#[test]
fn landing_outlives_agentcoord_run() {
    let project = Project::new("branch ann; agentcoord tasks add one");
    let script = "change f new; agentcoord run -- sh -c 'agentcoord tasks claim && agentcoord land --no-wait'; land";

    project.sh("ann", script);

    assert_eq!(project.show("f"), "new");
    assert_ne!(project.sh("ann", "agentcoord tasks --status completed -o id"), "");
}

#[test]
fn dependent_task_starts_once_the_branch_has_landed() {
    let scene = Scene::with_plan(DEPENDENT_PLAN, "change f new");
    scene
        .queued
        .assert_mentions(&["no task to claim", "--until-empty --wait", "waiting for ann to land"]);

    let waiting = scene.start(
        "ann",
        "agentcoord tasks claim --until-empty --wait $PATIENCE; git show main:f",
    );
    scene.finish();

    expect_exit(waiting, 0).assert_mentions(&["two", "new"]);
}

#[test]
fn wait_for_a_task_ends_when_the_landing_fails() {
    let scene = Scene::with_plan(DEPENDENT_PLAN, "change bad x");

    let waiting = scene.start("ann", "agentcoord tasks claim --wait 1h");
    scene.finish();

    expect_exit(waiting, 6).assert_mentions(&["ann didn't land", "is yours again"]);
}

#[test]
fn killed_worker_keeps_the_claim_until_the_landing_is_resumed() {
    let scene = Scene::new("change f new");
    scene.sh("ann", "git switch -qc next main");

    scene.signal_worker("KILL");

    scene.expect("repo", 6, "agentcoord tasks claim");
    let person = scene.person("repo").variable("AGENTCOORD_STUCK_AFTER", "1ms");
    assert!(person.data(&["inbox"]).to_string().contains("merge-queue"));
    assert!(scene.hear().contains("interrupted"));
    assert_eq!(scene.hear(), "");

    scene.land("ann", 0);
    assert_eq!(scene.log(), "start, f");
    assert_eq!(scene.statuses(), ["completed", "claimed"]);
}

#[test]
fn terminated_worker_is_resumed_like_a_killed_one() {
    let scene = Scene::new("change f new");

    scene.signal_worker("TERM");

    scene.sh("ann", "git switch -qc next main; land");
    assert_eq!(scene.statuses(), ["completed", "claimed"]);
}

#[test]
fn cancelling_gives_the_task_back() {
    let scene = Scene::new("change f new");

    scene.sh("ann", "agentcoord land --cancel");

    scene.sh("ann", &format!("agentcoord tasks done {}", scene.id("one")));
    assert_eq!(scene.log(), "start");
}

#[test]
fn cancelling_the_task_withdraws_its_branch() {
    let scene = Scene::new("change f new");
    scene.person("repo").data(&["tasks", "cancel", &scene.id("one")]);

    scene.finish();

    assert!(scene.hear().contains("ann didn't land: its task was cancelled"));
    scene.land("ann", 5).assert_mentions(&["--no-task"]);
    assert_eq!(scene.log(), "start");
    assert_eq!(scene.statuses(), ["cancelled", "claimed"]);
}

#[test]
fn status_lists_the_landing_but_not_the_holder_of_its_task() {
    let scene = Scene::new("change f new");

    let status = scene.person("repo").data(&["status"]);
    scene.finish();

    let agents = status["agents"].as_array().unwrap();
    assert_eq!(agents.iter().map(|agent| &agent["name"]).collect::<Vec<_>>(), ["ann"]);
    assert_eq!(status["landing"][0]["branch"], "ann");
}

#[test]
fn amended_branch_replaces_the_queued_one_and_keeps_its_task() {
    let scene = Scene::new("change f new");

    scene.sh(
        "ann",
        "put f newer; git commit -qam f --amend; agentcoord land --no-wait; land",
    );

    assert_eq!(
        (scene.log(), scene.show("f")),
        ("start, f".to_owned(), "newer".to_owned())
    );
    assert_eq!(scene.statuses(), ["completed", "claimed"]);
}

#[test]
fn task_that_is_not_the_agents_is_refused_before_anything_is_queued() {
    let project = Project::new("branch ann");

    project.expect(
        "ann",
        9,
        "change f new; agentcoord me; agentcoord land --no-wait --task $(agentcoord tasks add one -o id)",
    );

    project.expect("ann", 3, "agentcoord land --cancel");
    assert_eq!(project.log(), "start");
}
