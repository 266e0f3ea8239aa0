//! Tasks that declare which files they touch. A claim prefers tasks that don't overlap with other agents' work.

use agentcoord_core::agent::{Register, SessionKind};
use agentcoord_core::lock::{AcquireLock, LockMode};
use agentcoord_core::task::{CreateTasks, NewTask, NextTasks, TurnTasks};
use agentcoord_core::{Error, limits};

use crate::actor::{
    Scene, TestClient, expect_claimed, expect_granted, expect_waiting, lock_request, registration, strings,
};
use crate::assert_err;

fn task_touching(title: &str, paths: &[&str]) -> NewTask {
    let mut task = NewTask::titled(title);
    task.touches = strings(paths);
    task
}

/// Claims a task and returns its title.
async fn claim_title(scene: &Scene, client: &TestClient) -> String {
    scene.task(&client.claim().await.key).await.record.title
}

/// Checks that a claim takes the oldest task whose files are neither locked nor touched by another agent's claimed
/// task. A locked directory covers every file in it, and a name is treated like any other path.
pub async fn a_claim_prefers_a_task_whose_files_are_free(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;

    ada.create(task_touching("time", &["src/time.rs"])).await;
    ada.create(task_touching("time again", &["README.md", "./src/x/../time.rs"]))
        .await;
    ada.create(task_touching("all of docs", &["docs/"])).await;
    ada.create(task_touching("a name", &["@release"])).await;
    ada.create(task_touching("a page", &["docs/a.md"])).await;
    ada.create(task_touching("number", &["src/number.rs"])).await;

    eve.hold(&["docs/"]).await;
    let request = AcquireLock {
        mode: LockMode::Shared,
        ..lock_request(&["@release"])
    };
    expect_granted(eve.run(request).await.expect("accepted"));

    assert_eq!(claim_title(&scene, &ada).await, "time");
    assert_eq!(claim_title(&scene, &bob).await, "number");

    // Eve's own locks are no reason to skip a task.
    assert_eq!(claim_title(&scene, &eve).await, "all of docs");
}

/// Checks that a claim records a pass against the first task it skips, and that this task is taken after
/// [`limits::PASSES`] passes. The count doesn't outlive the task's claim.
pub async fn a_task_is_passed_over_a_bounded_number_of_times(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.agent("eve").await;
    eve.hold(&["a"]).await;
    let first = ada.create(task_touching("first", &["a"])).await;
    let second = ada.create(task_touching("second", &["a"])).await;
    for _ in 0..2 * limits::PASSES {
        ada.create(task_touching("other", &["b"])).await;
    }

    let mut order = Vec::new();
    for _ in 0..2 * limits::PASSES + 2 {
        let claim = ada.claim().await;
        order.push(scene.task(&claim.key).await.record.title);
        ada.complete(&claim).await.expect("claimed");
    }

    let others = vec!["other"; limits::PASSES as usize];
    assert_eq!(order, [&others[..], &["first"], &others, &["second"]].concat());
    for key in [first, second] {
        assert_eq!(scene.task(&key).await.passed_over, None);
    }
}

/// Checks that files in use never leave an agent without a task. If there's no alternative with the same priority near
/// the front of the queue, the agent gets the best task, which doesn't count as skipped.
pub async fn a_claim_takes_the_best_task_when_all_files_are_in_use(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.agent("eve").await;
    eve.hold(&["src/"]).await;

    let new_task = task_touching("low", &["docs/a.md"]).priority(2);
    ada.create(new_task).await;
    let second = ada.create(task_touching("second", &["src/a.rs"])).await;
    let new_task = task_touching("first", &["src/b.rs"]).priority(4);
    ada.create(new_task).await;

    assert_eq!(claim_title(&scene, &ada).await, "first");

    for _ in 1..limits::TASKS_COMPARED {
        ada.create(task_touching("in use", &["src/c.rs"])).await;
    }
    ada.create(task_touching("free, but too far", &["docs/b.md"])).await;

    assert_eq!(scene.task(&second).await.passed_over, None);
    assert_eq!(claim_title(&scene, &ada).await, "second");
    assert_eq!(
        claim_title(&scene, &ada).await,
        "free, but too far",
        "it is near enough by then"
    );
}

/// Checks that a turn claims tasks that don't overlap, then fills the remainder with other tasks in queue order.
pub async fn tasks_of_one_turn_touch_different_files(scene: Scene) {
    let ada = scene.agent("ada").await;
    for (title, path) in [("a1", "a"), ("a2", "a"), ("b1", "b"), ("a3", "a"), ("c1", "c")] {
        ada.create(task_touching(title, &[path])).await;
    }

    let mut titles = Vec::new();
    for limit in [3, 4] {
        let body = TurnTasks::new(Vec::new(), Some(NextTasks::new(Vec::new(), limit)));
        for claim in ada.run(body).await.expect("a live session").claims {
            titles.push(scene.task(&claim.key).await.record.title);
        }
    }

    assert_eq!(titles, ["a1", "b1", "c1", "a2", "a3"]);
}

/// Checks that a shell agent's own tasks don't steer it away from others that touch the same files, since it does one
/// thing at a time.
pub async fn shell_agent_ignores_overlap_with_its_tasks(scene: Scene) {
    let shell = Register {
        kind: SessionKind::Shell,
        ttl: limits::SHELL_SESSION_TTL,
        ..registration("shell")
    };
    let shell = scene.agent_as(shell).await;
    let process = scene.agent("process").await;

    for title in ["first", "second", "third"] {
        shell.create(task_touching(title, &["a"])).await;
    }
    shell.create(task_touching("elsewhere", &["b"])).await;

    assert_eq!(
        (claim_title(&scene, &shell).await, claim_title(&scene, &shell).await),
        ("first".to_owned(), "second".to_owned())
    );
    assert_eq!(claim_title(&scene, &process).await, "elsewhere");
}

/// Checks that a task that becomes ready goes to the longest-waiting claim, whatever files it touches.
pub async fn a_waiting_claim_gets_a_task_whose_files_are_in_use(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.agent("eve").await;
    eve.hold(&["a"]).await;
    let ticket = expect_waiting(ada.wait_claim(&[]).await);

    let key = eve.create(task_touching("a task", &["a"])).await;
    assert_eq!(expect_claimed(ada.confirm_task(&ticket).await).key, key);
}

/// Checks that a task's paths are validated like lock paths, and that their number is limited.
pub async fn paths_that_cannot_be_locked_are_refused(scene: Scene) {
    let ada = scene.agent("ada").await;

    for path in ["", ".", "../a", "/etc/passwd", "a\nb"] {
        let created = ada.run(CreateTasks::new(vec![task_touching("a task", &[path])])).await;
        assert_err!(created, Error::Invalid { field: "touches", given, .. } if given.matches('`').count() <= 2);
    }

    let many: Vec<String> = (0..=limits::TOUCHES).map(|n| format!("f{n}")).collect();
    let mut task = NewTask::titled("a task");
    task.touches = many;
    let created = ada.run(CreateTasks::new(vec![task])).await;
    assert_err!(created, Error::Invalid { field: "touches", given, .. } if given == "`17 paths`");
}
