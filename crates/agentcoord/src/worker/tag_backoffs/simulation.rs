//! Ten minutes of a worker's backoffs against the real rules, on a simulated clock.
//!
//! There are eight slots, and each group has a limit of eight. A failure takes a tick, and a success takes five.

use std::collections::VecDeque;
use std::time::Duration;

use agentcoord_core::task::{ClaimRef, FilteredTurn, NewTask, NextTasks};
use agentcoord_core::time::millis;
use agentcoord_testkit::actor::{Scene, TestClient};
use agentcoord_testkit::harness::{Harness, MemoryHarness};

use super::*;

const SLOTS: usize = 8;
const TICK: Duration = Duration::from_millis(200);
const TICKS: u32 = 3_000;
const HEALTHY: &str = "healthy";

#[derive(Debug, Default)]
struct Totals {
    longest_healthy_wait: Duration,
    failed_calls: i64,
    dead: i64,
}

struct Run {
    claim: ClaimRef,
    task: TaskRecord,
    started: Instant,
}

fn new_task(group: Option<String>) -> NewTask {
    let task = NewTask::titled("Ask the provider");
    match group {
        Some(group) => task.group(group).group_limit(8),
        None => task,
    }
}

async fn claim(worker: &TestClient, backoffs: &TagBackoffs, now: Instant) -> Option<Run> {
    if backoffs.overall.resume_at().is_some_and(|at| at > now) || !backoffs.has_open_tag(now) {
        return None;
    }

    let mut turn = FilteredTurn::default();
    turn.claim = Some(NextTasks::new(Vec::new(), 1));
    turn.skipped = backoffs.paused_groups(now);
    let claim = worker.run(turn).await.expect("a live session").claims.pop()?;
    let task = claim.claimed_task.clone()?.task;
    Some(Run {
        claim,
        task,
        started: now,
    })
}

/// Runs a backlog of failing tasks with these groups. A healthy tenant may add a task every 100 seconds.
async fn simulate(groups: impl Iterator<Item = Option<String>>, has_healthy_tenant: bool) -> Totals {
    let scene = Scene::new(MemoryHarness::start("").await);
    let worker = scene.agent("worker").await;
    for group in groups {
        worker.create(new_task(group)).await;
    }

    let mut backoffs = TagBackoffs::new(Vec::new(), PauseLimits::SERVICE);
    let mut running = Vec::<Run>::new();
    let mut waiting_since = VecDeque::new();
    let mut totals = Totals::default();
    let mut now = Instant::now();

    for tick in 0..TICKS {
        scene.advance(millis(TICK)).await;
        now += TICK;
        if tick % 25 == 0 {
            worker.heartbeat().await;
        }
        if has_healthy_tenant && tick % 500 == 20 {
            worker.create(new_task(Some(HEALTHY.to_owned()))).await;
            waiting_since.push_back(now);
        }

        for run in std::mem::take(&mut running) {
            if run.task.facts().group() != Some(HEALTHY) {
                worker.fail(&run.claim, "401", true).await.expect("claimed");
                backoffs.record_failure(&run.task, &RunSummary::default(), Some(run.started), now);
                totals.failed_calls += 1;
            } else if now >= run.started + 5 * TICK {
                worker.complete(&run.claim).await.expect("claimed");
                backoffs.record_success(&run.task);
            } else {
                running.push(run);
            }
        }

        if let Some(since) = waiting_since.front() {
            totals.longest_healthy_wait = totals.longest_healthy_wait.max(now - *since);
        }
        while running.len() < SLOTS
            && let Some(run) = claim(&worker, &backoffs, now).await
        {
            backoffs.record_start(&run.task, now);
            if run.task.facts().group() == Some(HEALTHY) {
                waiting_since.pop_front();
            }
            running.push(run);
        }
    }

    totals.dead = scene.store().state().await.expect("readable").counts.dead;
    totals
}

#[tokio::test]
async fn a_healthy_tenant_hardly_waits_for_those_whose_tasks_fail() {
    for (tenants, tasks, allowed_seconds) in [(1, 40, 2), (1, 4_000, 2), (3, 400, 5)] {
        let groups = (0..tenants * tasks).map(|task| Some(format!("tenant-{}", task / tasks)));
        let totals = simulate(groups, true).await;

        assert!(totals.longest_healthy_wait.as_secs() < allowed_seconds, "{totals:?}");
        // Each failing tenant is still protected from using up its attempts.
        assert!(totals.failed_calls <= 30 * tenants, "{totals:?}");
    }
}

#[tokio::test]
async fn an_outage_costs_about_as_much_with_groups_as_without() {
    let ungrouped = simulate((0..2_000).map(|_| None), false).await;
    assert!(ungrouped.failed_calls <= 30, "{ungrouped:?}");

    for groups in [1, 1_000] {
        let grouped = simulate((0..2_000).map(|task| Some(format!("tenant-{}", task % groups))), false).await;
        assert!(2 * grouped.failed_calls <= 3 * ungrouped.failed_calls, "{grouped:?}");
        assert!(2 * grouped.dead <= 3 * ungrouped.dead, "{grouped:?}, {ungrouped:?}");
    }
}
