//! Schedules. The rules don't interpret an expression, so these use a period in milliseconds as one.

use agentcoord_core::schedule::{BID_DELAY, BidForSchedule, RemoveSchedule, RunSchedule, Schedule, SetSchedule};
use agentcoord_core::task::{NewTask, TaskStatus};
use agentcoord_core::time::Clock;

use crate::actor::Scene;

fn every(scene: &Scene, period: u64) -> SetSchedule {
    SetSchedule::new("digest", &period.to_string(), "UTC", scene.clock().read().wall + period)
}

async fn set(scene: &Scene, period: u64) {
    scene.system().await.run(every(scene, period)).await.expect("valid");
}

async fn run(scene: &Scene, times: SetSchedule) -> Option<String> {
    let task = NewTask::titled("Digest").description("Sum up the day");
    let request = RunSchedule::new(times, task.group("digest"));
    let mut created = scene.system().await.run(request).await.expect("valid");
    created.items.pop().map(|task| task.key)
}

/// Bids as the process that started at this time, and returns the period that applies afterward.
async fn bid(scene: &Scene, started: u64, period: u64) -> u64 {
    let request = BidForSchedule::new(every(scene, period), started);
    scene.system().await.run(request).await.expect("valid");
    list(scene).await[0].cron.parse().expect("a period")
}

async fn list(scene: &Scene) -> Vec<Schedule> {
    scene.store().schedules().await.expect("readable")
}

/// Checks that only the first request after the due time creates a task, and that the listing shows it.
pub async fn each_occurrence_creates_one_task(scene: Scene) {
    set(&scene, 1_000).await;
    scene.advance(999).await;
    assert_eq!(run(&scene, every(&scene, 1_000)).await, None);

    scene.advance(1).await;
    let key = run(&scene, every(&scene, 1_000)).await.expect("due");
    assert_eq!(run(&scene, every(&scene, 1_000)).await, None);

    let detail = scene.detail(&key).await;
    assert_eq!(detail.task.created_by, "schedule:digest");
    assert_eq!(detail.description.as_deref(), Some("Sum up the day"));

    let schedule = list(&scene).await.remove(0);
    assert_eq!(schedule.last_task, Some(key));
    assert_eq!(schedule.last_run, Some(detail.task.created_at));
    assert_eq!(schedule.next_run, detail.task.created_at + 1_000);

    // Its group keeps the next run from overlapping.
    scene.advance(1_000).await;
    let next = run(&scene, every(&scene, 1_000)).await.expect("due");
    assert_eq!(scene.task(&next).await.status, TaskStatus::Blocked);
}

/// Checks a request that was prepared before an outage, and arrives after it.
pub async fn a_delayed_request_cannot_cause_two_late_runs(scene: Scene) {
    set(&scene, 1_000).await;
    scene.advance(1_000).await;
    let delayed = every(&scene, 1_000);
    scene.advance(5_000).await;

    assert_eq!(run(&scene, delayed).await, None);
    assert!(run(&scene, every(&scene, 1_000)).await.is_some());
}

/// Checks that a restart after downtime makes one late run, whether or not it changes the times.
pub async fn setting_a_schedule_keeps_a_missed_run(scene: Scene) {
    set(&scene, 1_000).await;

    for period in [1_000, 2_000] {
        scene.advance(10_000).await;
        set(&scene, period).await;
        assert!(run(&scene, every(&scene, period)).await.is_some());
        assert_eq!(run(&scene, every(&scene, period)).await, None);
    }
}

/// Checks that a process with outdated times can't bring them back.
pub async fn the_newest_times_apply(scene: Scene) {
    set(&scene, 1_000).await;
    set(&scene, 2_000).await;
    scene.advance(1_000).await;
    assert_eq!(run(&scene, every(&scene, 2_000)).await, None);

    scene.advance(1_000).await;
    assert_eq!(run(&scene, every(&scene, 1_000)).await, None);
    assert!(run(&scene, every(&scene, 2_000)).await.is_some());
}

/// Checks that a removed schedule is neither listed nor run, and owes nothing when it comes back.
pub async fn a_removed_schedule_is_gone_until_it_is_set_again(scene: Scene) {
    let eve = scene.human("eve").await;
    set(&scene, 1_000).await;
    for has_changed in [true, false] {
        let removed = eve.run(RemoveSchedule::new("digest")).await.expect("valid");
        assert_eq!(removed.has_changed, has_changed);
    }

    scene.advance(1_000).await;
    assert_eq!(run(&scene, every(&scene, 1_000)).await, None);
    assert_eq!(list(&scene).await, []);

    set(&scene, 1_000).await;
    assert_eq!(run(&scene, every(&scene, 1_000)).await, None);
    assert_eq!(list(&scene).await.len(), 1);
}

/// Checks a deploy that changes the times and then dies. A run of either version has come due in the meantime.
pub async fn an_unanswered_bid_takes_over_without_a_late_run(scene: Scene) {
    set(&scene, 1_000).await;
    set(&scene, 2_000).await;
    assert_eq!(bid(&scene, 1, 1_000).await, 2_000);
    scene.advance(BID_DELAY - 1).await;
    assert_eq!(bid(&scene, 1, 1_000).await, 2_000);

    scene.advance(1).await;
    assert_eq!(bid(&scene, 1, 1_000).await, 1_000);
    assert_eq!(run(&scene, every(&scene, 1_000)).await, None);

    scene.advance(1_000).await;
    assert!(run(&scene, every(&scene, 1_000)).await.is_some());
}

/// Checks three versions, each with a period of as many milliseconds as its number. They die from newest to oldest.
pub async fn the_latest_live_process_wins_a_bid(scene: Scene) {
    set(&scene, 3).await;
    for (live, expected) in [(&[1, 2, 3][..], 3), (&[2, 1], 2), (&[1], 1)] {
        for _ in 0..4 {
            for version in live {
                assert!(bid(&scene, *version, *version).await >= expected);
            }
            scene.advance(BID_DELAY / 2).await;
        }
        assert_eq!(list(&scene).await[0].cron, expected.to_string());
    }
}

/// Checks that a bid is void once its process has died, or another has started the schedule.
pub async fn a_bid_ends_with_its_bidder_or_a_new_start(scene: Scene) {
    set(&scene, 3).await;
    bid(&scene, 2, 2).await;
    scene.advance(2 * BID_DELAY).await;
    assert_eq!(bid(&scene, 1, 1).await, 3);
    scene.advance(BID_DELAY).await;
    assert_eq!(bid(&scene, 1, 1).await, 1);

    bid(&scene, 0, 4).await;
    scene.advance(BID_DELAY).await;
    set(&scene, 1).await;
    assert_eq!(bid(&scene, 0, 4).await, 1);
}

/// Checks a last task that's ready, then running, and then has failed. A skipped run isn't made up for.
pub async fn a_run_can_be_skipped_while_the_last_one_is_unfinished(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run_after = async |delay| {
        scene.advance(delay).await;
        let mut request = RunSchedule::new(
            every(&scene, 1_000),
            NewTask::titled("Digest")
                .description("Sum up")
                .cleanup("digest.cleanup"),
        );
        request.skip_if_unfinished = true;
        ada.run(request).await.expect("valid").items.len()
    };
    set(&scene, 1_000).await;

    assert_eq!(run_after(1_000).await, 1);
    assert_eq!(run_after(1_000).await, 0);
    let claim = ada.claim().await;
    assert_eq!(run_after(1_000).await, 0);

    let count_skips = async || scene.store().schedules().await.expect("readable")[0].skipped_runs;
    assert_eq!(count_skips().await, 2);

    ada.fail(&claim, "no luck", false).await.expect("claimed");
    assert_eq!(run_after(1_000).await, 0, "its cleanup is unfinished");

    let cleanup = crate::actor::expect_claimed(ada.try_claim(&["digest.cleanup"]).await);
    ada.complete(&cleanup).await.expect("claimed");
    assert_eq!(run_after(999).await, 0);
    assert_eq!(run_after(1).await, 1);
    assert_eq!(count_skips().await, 0);
}

/// Checks a restart, and a process that keeps running.
pub async fn a_corrected_clock_brings_the_next_run_forward(scene: Scene) {
    set(&scene, 1_000).await;

    for is_restart in [true, false] {
        scene.set_wall_by(-18_000_000).await;
        if is_restart {
            set(&scene, 1_000).await;
        } else {
            bid(&scene, 1, 1_000).await;
        }
        scene.advance(1_000).await;
        assert!(run(&scene, every(&scene, 1_000)).await.is_some());
    }
}

/// Checks a delayed request, and a clock that slips back just after a run.
pub async fn no_occurrence_is_repeated_moments_later(scene: Scene) {
    let first = every(&scene, 1_000);
    set(&scene, 1_000).await;
    scene.advance(1_000).await;
    run(&scene, every(&scene, 1_000)).await.expect("due");

    for slip in [0, -500] {
        scene.set_wall_by(slip).await;
        scene.system().await.run(first.clone()).await.expect("valid");
        assert_eq!(list(&scene).await[0].next_run, first.next_run + 1_000);
    }
}
