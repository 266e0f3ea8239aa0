//! Claiming tasks: priority, age, and one owner at a time.

use agentcoord_core::task::{Claim, CreateTasks, NewTask, TaskFilter};
use agentcoord_core::{Error, limits};

use super::tasks::{tagged_task, task_with_priority};
use crate::actor::{Scene, expect_claimed, strings};
use crate::assert_err;

/// Checks that concurrent claims give every task exactly one owner, and that no task is lost.
pub async fn claim_is_exclusive(scene: Scene) {
    let grace = scene.human("grace").await;
    let tasks = (0..40).map(|n| NewTask::titled(format!("task {n}"))).collect();
    grace.run(CreateTasks::new(tasks)).await.expect("accepted");

    let mut handles = Vec::new();
    for number in 0..4 {
        let agent = scene.agent(&format!("agent {number}")).await;
        handles.push(tokio::spawn(async move {
            let mut keys = Vec::new();
            while let Claim::Claimed(claim) = agent.try_claim(&[]).await {
                keys.push(claim.key);
            }
            keys
        }));
    }

    let mut all = Vec::new();
    for handle in handles {
        all.extend(handle.await.expect("no panic"));
    }
    all.sort();
    assert_eq!(all.len(), 40);
    all.dedup();
    assert_eq!(all.len(), 40, "no task was claimed twice");
}

/// Checks that when several agents claim the same task at once, one succeeds and the rest get the owner's name.
pub async fn only_one_concurrent_claim_succeeds(scene: Scene) {
    let key = scene.human("grace").await.create_titled("wanted").await;
    let mut handles = Vec::new();
    for number in 0..6 {
        let agent = scene.agent(&format!("agent {number}")).await;
        let key = key.clone();
        handles.push(tokio::spawn(async move { agent.claim_id(&key).await }));
    }

    let mut winners = 0;
    let mut refusals = 0;
    for handle in handles {
        match handle.await.expect("no panic") {
            Ok(Claim::Claimed(_)) => winners += 1,
            Err(Error::Held { .. }) => refusals += 1,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!((winners, refusals), (1, 5));
}

/// Checks that a claim takes the highest-priority task, and the oldest one if there's a tie. Age never raises a task's
/// priority.
pub async fn claim_takes_priority_then_age(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut keys = Vec::new();
    for (title, priority) in [
        ("old and low", 1),
        ("middle", 3),
        ("middle too", 3),
        ("urgent", 5),
        ("high", 4),
    ] {
        keys.push(ada.create(task_with_priority(title, priority)).await);
        scene.advance(5_000).await;
    }

    let mut order = Vec::new();
    for _ in 0..5 {
        order.push(scene.task(&ada.claim().await.key).await.record.title);
    }
    assert_eq!(order, ["urgent", "high", "middle", "middle too", "old and low"]);
}

/// Checks that a claim matches a task that has any of the claim's tags, provided the agent has every capability the
/// task requires.
pub async fn claim_matches_any_tag_and_all_requirements(scene: Scene) {
    let plain = scene.agent("plain").await;
    let capable = scene.capable_agent("able", &["rust", "gpu"]).await;
    let mut both = tagged_task("both", &["backend", "slow"]);
    both.requires = strings(&["gpu", "rust"]);
    let key = capable.create(both).await;

    assert!(
        matches!(plain.try_claim(&["backend"]).await, Claim::Nothing { pending: 1 }),
        "it lacks capabilities"
    );
    assert!(
        matches!(
            capable.try_claim(&["frontend", "back"]).await,
            Claim::Nothing { pending: 1 }
        ),
        "no such tag"
    );
    let unqualified = plain.claim_id(&key).await;
    assert_err!(unqualified, Error::Refused { policy: "not_capable", reason, .. } if reason.contains("gpu"));

    assert_eq!(expect_claimed(capable.try_claim(&["docs", "slow"]).await).key, key);

    let untagged = capable.create_titled("untagged").await;
    assert!(
        matches!(capable.try_claim(&["backend"]).await, Claim::Nothing { .. }),
        "an untagged task doesn't match a tag"
    );
    assert_eq!(expect_claimed(plain.try_claim(&[]).await).key, untagged);
}

/// Checks that claiming a task that's already taken returns the owner's name.
pub async fn claim_by_id_names_the_owner_when_taken(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let key = ada.create_titled("a task").await;
    expect_claimed(ada.claim_id(&key).await.expect("free"));

    let before = scene.csn().await;
    assert_err!(bob.claim_id(&key).await, Error::Held { holder, .. } if holder.as_deref() == Some("ada"));
    assert_err!(bob.claim_id("0123456789abcdef").await, Error::NotFound { .. });
    assert_eq!(scene.csn().await, before);
}

/// Checks that claiming a finished task returns the task's state, not its last worker.
pub async fn claiming_a_finished_task_names_its_state(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let key = ada.create_titled("a task").await;
    ada.complete(&ada.claim().await).await.expect("claimed");

    assert_err!(bob.claim_id(&key).await, Error::WrongState { actual, .. } if actual == "completed");
}

/// Checks that a listing does a bounded amount of work per page, even if its filter rarely matches.
pub async fn task_listing_scans_bounded_pages(scene: Scene) {
    let ada = scene.agent("ada").await;
    let needle = limits::TASKS_PER_LOOK + 50;
    for first in (0..limits::TASKS_PER_LOOK + limits::CREATE_CHUNK).step_by(limits::CREATE_CHUNK) {
        let title = |number| {
            if number == needle {
                "needle".to_owned()
            } else {
                format!("hay {number}")
            }
        };
        let tasks = (first..first + limits::CREATE_CHUNK)
            .map(|number| NewTask::titled(title(number)))
            .collect();
        ada.run(CreateTasks::new(tasks)).await.expect("accepted");
    }

    let filter = TaskFilter {
        text: Some("needle".to_owned()),
        limit: 1,
        ..TaskFilter::default()
    };
    let first = scene.store().tasks().list(&filter).await.expect("readable");
    assert!(first.items.is_empty() && first.cursor.is_some(), "{first:?}");

    let next_page = TaskFilter {
        cursor: first.cursor,
        ..filter
    };
    let second = scene.store().tasks().list(&next_page).await.expect("readable");
    assert_eq!(
        second.items.iter().map(|task| task.title.as_str()).collect::<Vec<_>>(),
        ["needle"]
    );

    let claim = ada.claim().await;
    let by_claimer = TaskFilter {
        claimed_by: Some("ada".to_owned()),
        limit: 1,
        ..TaskFilter::default()
    };
    let page = scene.store().tasks().list(&by_claimer).await.expect("readable");
    assert_eq!(
        page.items.first().map(|task| &task.key),
        Some(&claim.key),
        "waiting tasks have no holder, so they aren't scanned"
    );
}
