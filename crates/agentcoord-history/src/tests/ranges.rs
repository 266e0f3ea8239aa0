//! Where a range begins, and what it costs to read one.

use agentcoord::monitoring::activity::Activity;
use agentcoord_testkit::actor::{expect_granted, expect_queued};
use agentcoord_testkit::size;

use super::team::{MINUTE, Team, assert_time, set_activity};
use crate::Cursor;
use crate::report::{Report, WaitCause};

#[tokio::test]
async fn empty_workspace_has_an_empty_and_complete_timeline() {
    let timeline = Team::new().await.history_since(0).await.timeline();

    assert_eq!((timeline.lanes, timeline.tasks), (vec![], vec![]));
    assert_eq!(timeline.complete_since, None);
}

#[tokio::test]
async fn work_that_began_before_the_range_counts_from_its_start() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let ben = team.join("ben").await;
    ada.create_titled("Earlier").await;
    ada.complete(&ada.claim().await).await.expect("completed");

    ada.create_titled("Parse").await;
    let claim = ada.claim().await;
    let lock = ada.hold(&["a.rs"]).await.number;
    let ticket = expect_queued(ben.lock(&["a.rs"]).await);
    team.minutes(10).await;

    let since = team.now();
    team.minutes(2).await;
    ada.complete(&claim).await.expect("completed");
    ada.release(lock).await.expect("released");
    expect_granted(ben.confirm_lock(&ticket).await);
    team.minutes(1).await;

    let report = team.report_since(since).await;
    assert_time(&report, "ada", 2, &[]);
    assert_time(&report, "ben", 1, &[(WaitCause::Lock, 2)]);

    let finished: Vec<_> = report.finished.iter().map(|task| (&*task.title, task.millis)).collect();
    assert_eq!(finished, [("Parse", Some(12 * MINUTE))]);
}

#[tokio::test]
async fn work_that_began_thousands_of_events_ago_is_still_found() {
    let team = Team::new().await;
    let mut agents = Vec::new();
    for name in ["finisher", "claimer", "idler", "holder", "waiter"] {
        agents.push(team.join(name).await);
    }

    let mut claims = Vec::new();
    for agent in &agents[..3] {
        agent.create_titled("Long").await;
        claims.push(agent.claim().await);
    }
    set_activity(&agents[2], Activity::Idle).await;
    agents[3].hold(&["a.rs"]).await;
    expect_queued(agents[4].lock(&["a.rs"]).await);
    team.log_noise(2_100).await;
    team.minutes(1).await;

    let since = team.now();
    team.minutes(2).await;
    agents[0].complete(&claims[0]).await.expect("completed");
    team.minutes(3).await;

    let report = team.report_since(since).await;
    assert_time(&report, "finisher", 2, &[]);
    assert_time(&report, "claimer", 5, &[]);
    assert_time(&report, "idler", 0, &[]);
    assert_time(&report, "holder", 5, &[]);
    assert_time(&report, "waiter", 0, &[(WaitCause::Lock, 5)]);
    assert_eq!(report.finished[0].millis, None, "its duration isn't guessed");
}

#[tokio::test]
async fn cost_follows_the_range_and_not_the_history() {
    let team = Team::new().await;
    let mut agents = Vec::new();
    for number in 0..60 {
        agents.push(team.join(&format!("agent-{number}")).await);
    }

    let rounds = 10;
    let tasks_per_round = size::pick(60, 1_000);
    let events_per_round = size::pick(600, 10_000);
    for round in 0..rounds {
        team.minutes(1).await;
        let since = team.now();
        for agent in agents.iter().cycle().take(tasks_per_round) {
            agent.create_titled("Resize").await;
            let claim = agent.claim().await;
            team.advance(10).await;
            agent.complete(&claim).await.expect("completed");
        }
        team.log_noise(events_per_round - 3 * tasks_per_round).await;

        let mut history = team.history_since(since).await;
        let cost = history.events_read();
        assert!(cost < events_per_round + 1_520, "round {round} read {cost} events");
        assert_eq!(Report::new(&history.timeline()).finished.len(), tasks_per_round);

        history.catch_up(team.store()).await.expect("readable");
        assert_eq!(history.events_read(), cost + 1);
    }

    let report = team.report().await;
    let tasks = rounds * tasks_per_round;
    assert_eq!((report.finished.len(), report.agents.len()), (tasks, 60));
    assert_eq!(
        report.agents.iter().map(|time| time.working).sum::<u64>(),
        10 * tasks as u64
    );
}

#[tokio::test]
async fn catching_up_starts_over_if_the_backend_has_lost_events() {
    for events_since_loss in [0, 10] {
        let before = Team::new().await;
        let after = Team::new().await;
        let ada = before.join("ada").await;
        ada.create_titled("Lost").await;
        ada.complete(&ada.claim().await).await.expect("completed");
        let mut history = before.history_since(0).await;
        assert_eq!(history.timeline().tasks.len(), 1);

        after.log_noise(events_since_loss).await;
        history.catch_up(after.store()).await.expect("readable");
        assert_eq!(history.timeline().tasks, []);
    }
}

#[tokio::test]
async fn cursor_without_a_lead_in_starts_just_before_its_time() {
    let team = Team::new().await;
    team.log_noise(300).await;
    team.minutes(1).await;
    let since = team.now();
    team.log_noise(5).await;

    let store = team.store();
    let last = store.state().await.expect("readable").csn;
    let mut cursor = Cursor::before(store, since, 0, last).await.expect("readable");
    let page = cursor.next_page(store, last).await.expect("readable").expect("events");

    let earlier = page.events.iter().filter(|event| event.at < since);
    assert_eq!(earlier.count(), 1);
}
