//! The running figures for the task queue.

use agentcoord::core::ids::Csn;
use agentcoord::core::task::NewTask;

use super::team::{MINUTE, Team};
use crate::queue::{QueueLoad, QueueStats};

#[tokio::test]
async fn tasks_that_end_around_the_first_read_are_each_counted_once() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let complete_task = async || {
        ada.create_titled("Parse").await;
        ada.complete(&ada.claim().await).await.expect("completed");
    };

    complete_task().await;
    team.minutes(1).await;
    let mut stats = QueueStats::default();
    stats.replace_load(QueueLoad::read(team.store()).await.expect("readable"));
    // The clock hasn't moved, so this is like a transaction that was being committed during the read.
    complete_task().await;

    for event in team.store().events(Csn(0), 100).await.expect("readable") {
        stats.record_event(&event);
    }
    let completed: u64 = stats.last_hour(team.now()).iter().map(|minute| minute.completed).sum();
    assert_eq!(completed, 2);
}

#[tokio::test]
async fn a_failure_counts_even_if_a_queued_rerun_supersedes_it() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let mut stats = QueueStats::default();
    stats.replace_load(QueueLoad::read(team.store()).await.expect("readable"));
    let index = || NewTask::titled("Index").key("file").queue_rerun();

    ada.create(index()).await;
    let claim = ada.claim().await;
    let next = ada.create(index()).await;
    ada.fail(&claim, "unreadable", false).await.expect("claimed");
    ada.cancel(&next, None).await.expect("pending");

    for event in team.store().events(Csn(0), 100).await.expect("readable") {
        stats.record_event(&event);
    }
    assert_eq!(stats.totals().failed, 1);
}

#[tokio::test]
async fn failures_of_the_last_hour_leave_out_retried_tasks_whenever_the_count_began() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let mut running = QueueStats::default();
    running.replace_load(QueueLoad::read(team.store()).await.expect("readable"));

    let mut keys = Vec::new();
    for title in ["Parse", "Index"] {
        keys.push(ada.create_titled(title).await);
        ada.fail(&ada.claim().await, "unreadable", false)
            .await
            .expect("claimed");
    }
    ada.redrive(&keys[0]).await.expect("failed");

    for event in team.store().events(Csn(0), 100).await.expect("readable") {
        running.record_event(&event);
    }
    let mut restarted = QueueStats::default();
    restarted.replace_load(QueueLoad::read(team.store()).await.expect("readable"));

    let count = |stats: &QueueStats, now| stats.last_hour(now).iter().map(|minute| minute.failed).sum::<u64>();
    for (minutes, expected) in [(0, 1), (60, 1), (61, 0)] {
        let now = team.now() + minutes * MINUTE;
        assert_eq!(
            [count(&running, now), count(&restarted, now)],
            [expected; 2],
            "{minutes}"
        );
    }
}
