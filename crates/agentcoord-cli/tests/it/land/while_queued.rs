//! The agent keeps working while its branch is in the queue.

use crate::support::project::{Gate, Project};

/// Claims a task and locks `f`, then queues a change to `f`, whose check waits at the gate.
fn queue_first_task(script: &str) -> (Project, Gate) {
    let project = Project::new(&format!("branch ann\n{script}")).with_check(&format!("{}; test ! -e bad", Gate::WAIT));
    let gate = Gate::new(&project);

    project.sh(
        "ann",
        "agentcoord tasks add first; agentcoord tasks claim; agentcoord locks acquire f",
    );
    project.expect("ann", 6, "change f new; agentcoord land --wait 0");
    gate.wait_for_arrival();
    (project, gate)
}

/// Waits for the landings ahead by queuing for their lock, without marking any outcome as seen.
fn wait_for_queue(project: &Project) {
    project.sh("repo", "agentcoord locks run @land/main -- true");
}

fn list_claimed(project: &Project) -> Vec<String> {
    let tasks = project.expect(
        "repo",
        0,
        "agentcoord -o jsonl tasks --status claimed | grep -o '\"title\":\"[a-z]*' || true",
    );
    tasks
        .text()
        .lines()
        .filter_map(|line| line.strip_prefix("\"title\":\""))
        .map(str::to_owned)
        .collect()
}

#[test]
fn locks_are_released_after_a_switch_to_another_branch() {
    let (project, gate) = queue_first_task("");
    project.sh("ann", "git switch --quiet --create next main");

    gate.open();
    project.land("ann", 0);

    assert_eq!(project.sh("ann", "agentcoord locks --mine -o id"), "");
}

#[test]
fn locks_are_released_after_the_worktree_is_removed() {
    let (project, gate) = queue_first_task("");
    project.sh("repo", "git worktree remove ../ann");

    gate.open();

    project.sh("repo", "agentcoord locks wait f --wait $PATIENCE");
    assert_eq!(project.show("f"), "new");
}

#[test]
fn follow_up_commit_does_not_complete_the_next_task() {
    let (project, gate) = queue_first_task("");
    project.sh(
        "ann",
        "agentcoord tasks add second; agentcoord tasks claim; change f fixed",
    );

    gate.open();
    project.land("ann", 0).assert_mentions(&["--task"]);

    assert_eq!(project.show("f"), "fixed");
    assert_eq!(list_claimed(&project), ["second"]);
}

#[test]
fn unrelated_branch_does_not_complete_the_task_of_one_that_failed_unseen() {
    let (project, gate) = queue_first_task("cd ../ann; change bad x");
    project.sh("ann", "git switch --quiet --create typo main; change g g");
    gate.open();
    wait_for_queue(&project);

    project.land("ann", 0);

    assert_eq!(project.files(), "f g");
    assert_eq!(list_claimed(&project), ["first"]);
}

#[test]
fn long_lived_branch_completes_each_new_task_after_a_cancelled_landing() {
    let (project, _gate) = queue_first_task("");

    project.sh("ann", "agentcoord land --cancel; land");
    project.sh(
        "ann",
        "agentcoord tasks add second; agentcoord tasks claim; change g g; land",
    );

    assert_eq!(list_claimed(&project), [""; 0]);
}

#[test]
fn task_can_be_named_later() {
    let (project, gate) = queue_first_task("");
    project.expect(
        "ann",
        6,
        "agentcoord tasks add second; agentcoord land --wait 0 --task $(agentcoord tasks claim -o id)",
    );

    gate.open();
    project.land("ann", 0);

    assert_eq!(list_claimed(&project), ["first"]);
}

#[test]
fn options_that_come_late_replace_the_submission() {
    let (project, gate) = queue_first_task("cd ../ann; change g g");

    project.sh("ann", "land --squash");

    gate.wait_for_exit();
    assert_eq!(project.sh("repo", "git rev-list --count main"), "2");
    assert_eq!(list_claimed(&project), [""; 0]);
}

#[test]
fn commit_that_was_taken_back_does_not_land() {
    let (project, gate) = queue_first_task("");
    project.sh("ann", "git reset --quiet HEAD~; put f other; save again");

    gate.open();
    project.land("ann", 0).assert_mentions(&["rewritten"]);

    assert_eq!(project.log(), "start, again");
}

#[test]
fn commit_on_a_detached_head_is_refused() {
    let (project, _gate) = queue_first_task("");

    project
        .expect("ann", 5, "git switch --quiet --detach main; change g g; land")
        .assert_mentions(&["detached"]);

    project.sh("ann", "agentcoord land --cancel");
}

#[test]
fn branch_that_undoes_a_queued_one_lands_after_it() {
    let (project, gate) = queue_first_task("");
    project.sh("repo", "branch bob ann");

    project.sh("bob", "git revert --no-edit HEAD; agentcoord land --no-wait --squash");
    gate.open();
    project.land("bob", 0);

    assert_eq!(project.log(), "start, f, Revert \"f\"");
    project.land("ann", 0);
}
