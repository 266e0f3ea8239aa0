//! Dispatching tasks to claims: tags, requirements, wake-ups, and bounded work.

use agentcoord_core::Error;
use agentcoord_core::limits;
use agentcoord_core::task::{
    Claim, ClaimTask, ConfirmTask, CreateTasks, NewTask, TaskFilter, TaskStatus, WithdrawTask,
};

use crate::actor::{Scene, TestClient, assert_refused, expect_claimed, expect_waiting, strings};
use crate::assert_err;

pub(super) fn task_with(title: &str, tags: &[&str], requires: &[&str]) -> NewTask {
    let mut task = NewTask::titled(title);
    task.tags = strings(tags);
    task.requires = strings(requires);
    task
}

pub(super) const CAPABILITIES: [&str; 16] = [
    "c00", "c01", "c02", "c03", "c04", "c05", "c06", "c07", "c08", "c09", "c10", "c11", "c12", "c13", "c14", "c15",
];

/// Returns tasks that no agent can do, with more combinations of required skills than a single claim examines.
pub(super) fn unclaimable_tasks() -> Vec<NewTask> {
    let mut tasks = Vec::new();
    for (a, first) in CAPABILITIES.iter().enumerate() {
        for (b, second) in CAPABILITIES.iter().enumerate().skip(a + 1) {
            for (c, third) in CAPABILITIES.iter().enumerate().skip(b + 1) {
                for fourth in CAPABILITIES.iter().skip(c + 1) {
                    tasks.push(task_with(
                        "no agent can",
                        &[],
                        &[first, second, third, fourth, "unknown"],
                    ));
                }
            }
        }
    }

    tasks.truncate(limits::SEEKS_PER_STEP + 1);
    tasks
}

pub(super) async fn create_all(client: &TestClient, tasks: Vec<NewTask>) {
    for chunk in tasks.chunks(limits::CREATE_CHUNK) {
        client
            .run(CreateTasks::new(chunk.to_vec()))
            .await
            .expect("well-formed tasks");
    }
}

/// Checks that a claim that misses an offer isn't offered anything else until it asks again, at which point it gets a
/// task that became ready in the meantime.
pub async fn claim_recovers_from_a_missed_offer(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let grace = scene.human("grace").await;
    let ticket = expect_waiting(ada.wait_claim(&["a", "b"]).await);
    let first = grace.create(task_with("first", &["a"], &[])).await;

    // The only waiting claim is offered the first task, so the second one stays pending.
    let second = grace.create(task_with("second", &["b"], &[])).await;

    scene.advance(limits::OFFER).await;
    scene.settle().await;
    assert_eq!(
        scene.task(&first).await.status,
        TaskStatus::Pending,
        "a waiter that doesn't confirm gets no second offer"
    );
    assert_eq!(expect_claimed(bob.try_claim(&["a"]).await).key, first);

    let before = scene.csn().await;
    assert_eq!(expect_claimed(ada.confirm_task(&ticket).await).key, second);
    assert_eq!(scene.wakeups(before).await, Vec::<String>::new());
    assert_eq!(
        (scene.task(&first).await.crashes, scene.task(&second).await.attempt),
        (0, 1)
    );
}

/// Checks that a task goes to the longest-waiting claim that matches, whatever its tags and capabilities, with one
/// wake-up per task.
pub async fn task_goes_to_the_oldest_matching_claim(scene: Scene) {
    let plain = scene.agent("plain").await;
    let capable = scene.capable_agent("able", &["gpu"]).await;
    let both = scene.capable_agent("both", &["gpu", "rust"]).await;

    let anything = expect_waiting(plain.wait_claim(&[]).await);
    let second = expect_waiting(both.wait_claim(&["a", "b"]).await);
    let third = expect_waiting(capable.wait_claim(&["b"]).await);

    let grace = scene.human("grace").await;
    let before = scene.csn().await;
    let gpu = grace.create(task_with("for a gpu", &["a", "b"], &["gpu"])).await;
    let rust = grace.create(task_with("for both", &["b"], &["gpu", "rust"])).await;
    let more = grace.create(task_with("for a gpu, too", &["b"], &["gpu"])).await;
    let rest = grace.create(task_with("for all", &["c"], &[])).await;

    assert_eq!(
        scene.wakeups(before).await,
        [second.as_str(), third.as_str(), anything.as_str()]
    );
    assert_eq!(expect_claimed(both.confirm_task(&second).await).key, gpu);
    assert_eq!(expect_claimed(capable.confirm_task(&third).await).key, more);
    assert_eq!(expect_claimed(plain.confirm_task(&anything).await).key, rest);
    assert_eq!(scene.task(&rust).await.status, TaskStatus::Pending);
}

/// Checks that when there are more dead waiters than one transaction can examine, later transactions deliver the task
/// to the live waiter behind them.
pub async fn dispatch_skips_many_dead_waiters(scene: Scene) {
    let dead = scene.agent("dead").await;
    let eve = scene.agent("eve").await;
    let count = 2 * limits::WORK_PER_STEP + 5;
    for _ in 0..count {
        expect_waiting(dead.wait_claim(&[]).await);
    }
    let ticket = expect_waiting(eve.wait_claim(&[]).await);

    for _ in 0..2 {
        scene.advance(limits::SESSION_TTL / 2).await;
        eve.heartbeat().await;
    }

    let before = scene.csn().await;
    let key = scene.human("grace").await.create_titled("a task").await;
    scene.settle().await;
    assert_eq!(expect_claimed(eve.confirm_task(&ticket).await).key, key);

    let events = scene.events(before).await;
    let max_images = events.iter().map(|event| event.images.len()).max().unwrap_or(0);

    // The records that a transaction examines, the ones it reaps, and its own.
    assert!(
        max_images <= limits::WORK_PER_STEP * 2 + limits::REAP_PER_STEP + 8,
        "{max_images} records in one transaction"
    );
    let wakes = scene.wakeups(before).await;
    assert_eq!(
        wakes.iter().filter(|wake| **wake == ticket.as_str()).count(),
        1,
        "one wake-up: {wakes:?}"
    );
}

/// Checks that tasks an agent can't do add no work to its claim, and that a claim is refused if it has too many
/// combinations to examine.
pub async fn claim_scans_only_eligible_tasks(scene: Scene) {
    let plain = scene.agent("plain").await;
    let capable = scene.capable_agent("able", &["x0", "x1"]).await;
    let versatile = scene.capable_agent("clever", &CAPABILITIES).await;
    create_all(&scene.human("grace").await, unclaimable_tasks()).await;

    let pending = limits::SEEKS_PER_STEP as u64 + 1;
    assert_eq!(plain.try_claim(&[]).await, Claim::Nothing { pending });
    assert_eq!(capable.try_claim(&[]).await, Claim::Nothing { pending });

    let body = ClaimTask {
        wait: Some(0),
        ..ClaimTask::new(Vec::new())
    };
    assert_refused(versatile.run(body).await, "too_complex");

    let key = plain.create(task_with("easy", &[], &["x1"])).await;
    assert_eq!(expect_claimed(capable.try_claim(&[]).await).key, key);
}

/// Checks that a cursor into the pending tasks stays valid while tasks are claimed, created and released.
pub async fn task_cursor_survives_queue_changes(scene: Scene) {
    let ada = scene.capable_agent("ada", &["gpu", "rust"]).await;
    let mut keys = Vec::new();
    let requirements = [&[][..], &["gpu"], &["rust"], &["gpu", "rust"], &[], &["gpu"]];
    for (number, requires) in requirements.into_iter().enumerate() {
        let title = format!("task {number}");
        let tags: &[&str] = if number % 2 == 0 { &["even"] } else { &["odd", "even"] };
        keys.push(ada.create(task_with(&title, tags, requires)).await);
    }

    let page = async |limit, cursor, tags: &[&str]| {
        let filter = TaskFilter {
            limit,
            cursor,
            tags: strings(tags),
            ..TaskFilter::default()
        };
        let page = scene.store().tasks().list(&filter).await.expect("readable");
        let titles: Vec<_> = page.items.into_iter().map(|task| task.record.title).collect();
        (titles, page.cursor)
    };

    let (first, cursor) = page(3, None, &[]).await;
    assert_eq!(first, ["task 0", "task 1", "task 2"]);

    let claim = expect_claimed(ada.claim_id(&keys[3]).await.expect("pending"));
    expect_claimed(ada.claim_id(&keys[2]).await.expect("pending"));
    let new_task = NewTask::titled("urgent").priority(5);
    ada.create(new_task).await;

    let (rest, _) = page(2, cursor.clone(), &[]).await;
    assert_eq!(rest, ["task 4", "task 5"]);

    ada.release_task(&claim).await.expect("claimed");
    let (rest, _) = page(9, cursor, &[]).await;
    assert_eq!(
        rest,
        ["task 3", "task 4", "task 5", "task 2"],
        "the claimed task is listed with its state"
    );

    let (all, _) = page(4, None, &["even", "odd"]).await;
    assert_eq!(all, ["task 0", "task 1", "task 3", "task 4"], "each once");
}

/// Checks that a pending task is marked as stranded while no live agent has the capabilities it requires.
pub async fn task_without_a_capable_agent_is_stranded(scene: Scene) {
    let capable = scene.capable_agent("able", &["gpu", "rust"]).await;
    let half = scene.capable_agent("half", &["rust"]).await;
    let free = capable.create_titled("free").await;
    let both = capable.create(task_with("both", &[], &["gpu", "rust"])).await;
    assert!(!scene.task(&both).await.stranded);

    capable.deregister().await;
    assert!(scene.task(&both).await.stranded);
    assert!(scene.detail(&both).await.task.stranded);

    let filter = TaskFilter {
        limit: 10,
        ..TaskFilter::default()
    };
    let listed = scene.store().tasks().list(&filter).await.expect("readable").items;
    let marks: Vec<(&str, bool)> = listed.iter().map(|task| (task.key.as_str(), task.stranded)).collect();
    assert_eq!(marks, [(free.as_str(), false), (both.as_str(), true)]);

    assert_refused(half.claim_id(&both).await, "not_capable");

    let other = scene.capable_agent("other", &["gpu", "python", "rust"]).await;
    assert!(!scene.task(&both).await.stranded);

    scene.expire_sessions().await;
    assert!(scene.task(&both).await.stranded, "{} has gone silent", other.name());
}

/// Checks that withdrawing a confirmation also withdraws the claim.
pub async fn withdrawn_confirm_releases_its_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let op = ada.op(ClaimTask::new(Vec::new()));
    let ticket = expect_waiting(ada.send(&op).await.expect("live"));
    let key = bob.create_titled("a task").await;

    let confirm = ada.op(ConfirmTask { ticket });
    expect_claimed(ada.send(&confirm).await.expect("live"));

    let body = WithdrawTask {
        request: op.request,
        confirm: Some(confirm.request),
    };
    assert_eq!(
        ada.run(body).await.expect("accepted").key.as_deref(),
        Some(key.as_str())
    );
    assert_eq!(bob.claim().await.key, key);
}

/// Checks that only one of two sessions configured with the same name can claim a task. The other gets the owner's
/// name.
pub async fn only_one_of_two_namesakes_claims_a_task(scene: Scene) {
    let twins = [scene.agent("twin").await, scene.agent("twin").await];
    let key = scene.human("grace").await.create_titled("wanted").await;

    let (one, two) = tokio::join!(twins[0].claim_id(&key), twins[1].claim_id(&key));
    let (winner, loser, outcome, refusal) = match (one, two) {
        (Ok(claim), refusal) => (&twins[0], &twins[1], claim, refusal),
        (refusal, Ok(claim)) => (&twins[1], &twins[0], claim, refusal),
        neither => panic!("{neither:?}"),
    };

    let claim = expect_claimed(outcome);
    assert_err!(refusal, Error::Held { holder, .. } if holder.as_deref() == Some(winner.name()));
    assert_err!(loser.complete(&claim).await, Error::Stale { owner: Some(owner), .. } if owner == winner.name());
    winner.complete(&claim).await.expect("claimed");
}
