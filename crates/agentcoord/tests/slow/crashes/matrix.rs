//! Processes killed by `kill -9` at every failpoint.

use std::fmt::Debug;

use agentcoord::core::agent::Tick;
use agentcoord::core::failpoint;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CreateTasks, NewTask};
use agentcoord_testkit::size;
use futures_util::StreamExt;

use super::process::{Fault, FaultKind, READY};
use super::scenario::{Scenario, switch_to_redis};

/// How many cases run at the same time.
const CONCURRENCY: usize = 2;

/// Kills a process the `nth` time it reaches `failpoint`, counting from when it reaches `after`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Case {
    pub(super) failpoint: &'static str,
    pub(super) nth: u32,
    pub(super) after: &'static str,
    /// Whether the killed process is the leader.
    pub(super) is_leader: bool,
}

const fn at(failpoint: &'static str, nth: u32, after: &'static str, is_leader: bool) -> Case {
    Case {
        failpoint,
        nth,
        after,
        is_leader,
    }
}

impl Case {
    pub(super) fn fault(&self) -> Fault {
        Fault {
            failpoint: self.failpoint.to_owned(),
            nth: self.nth,
            after: self.after.to_owned(),
            kind: FaultKind::Kill,
            kills_redis: false,
        }
    }
}

const REQUESTS: [Case; 9] = [
    at("request/intended", 1, "", false),
    at("request/intended", 3, READY, false),
    at("request/intended", 7, READY, true),
    at("request/answered", 1, READY, true),
    at("request/answered", 4, READY, false),
    at("request/noted", 1, READY, false),
    at("request/noted", 5, READY, true),
    at("request/confirmed", 1, READY, true),
    at("request/confirmed", 6, READY, false),
];

const REPLICA: [Case; 4] = [
    at("replica/read", 1, READY, true),
    at("replica/read", 3, READY, true),
    at("replica/applied", 1, READY, true),
    at("replica/applied", 3, READY, true),
];

const FAILOVER: [Case; 6] = [
    at("failover/preparing", 1, READY, true),
    at("failover/preparing", 2, READY, true),
    at("failover/read", 1, READY, true),
    at("failover/read", 2, READY, true),
    at("failover/installed", 1, READY, true),
    at("failover/installed", 2, READY, true),
];

const FAILBACK: [Case; 12] = [
    at("failback/copied", 1, READY, true),
    at("failback/leaving", 1, READY, true),
    at("failback/closed", 1, READY, true),
    at("failback/written", 1, READY, true),
    at("failback/opened", 1, READY, true),
    at("failback/arrived", 1, READY, true),
    at("failback/copied", 2, READY, true),
    at("failback/leaving", 2, READY, true),
    at("failback/closed", 2, READY, true),
    at("failback/written", 2, READY, true),
    at("failback/opened", 2, READY, true),
    at("failback/arrived", 2, READY, true),
];

/// The writes to the mode row during an outage: the failover, the withdrawn report or the start of the failback, the
/// start of the failback, and its end.
const MODE_ROW: [Case; 4] = [
    at("mode/row", 1, READY, true),
    at("mode/row", 1, "failover/installed", true),
    at("mode/row", 1, "failback/copied", true),
    at("mode/row", 1, "failback/opened", true),
];

/// Returns all the cases at full size, and otherwise the first one for each failpoint.
fn select_cases(cases: &[Case]) -> Vec<Case> {
    let mut cases = cases.to_vec();
    if !size::is_full() {
        cases.dedup_by_key(|case| case.failpoint);
    }
    cases
}

/// Runs the cases concurrently, since they mostly wait. A failure names its case.
pub(super) async fn run_cases<C: Debug + Clone, F: Future<Output = ()> + Send + 'static>(
    cases: impl IntoIterator<Item = C>,
    run: impl Fn(C) -> F,
) {
    let running = cases.into_iter().map(|case| {
        let running = tokio::spawn(run(case.clone()));
        async move { running.await.unwrap_or_else(|failure| panic!("{case:?}: {failure}")) }
    });

    futures_util::stream::iter(running)
        .for_each_concurrent(CONCURRENCY, |running| running)
        .await;
}

/// Kills while a workspace is being created: once the namespace exists in Redis, and once the mode row does too.
const CREATION: [Case; 2] = [at("mode/founded", 1, "", true), at("mode/row", 1, "", true)];

#[test]
fn every_failpoint_has_a_case() {
    let cases = [&REQUESTS[..], &REPLICA, &FAILOVER, &FAILBACK, &MODE_ROW, &CREATION].concat();
    for failpoint in failpoint::ALL {
        assert!(cases.iter().any(|case| case.failpoint == failpoint), "{failpoint}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_survives_a_kill_during_a_request() {
    run_cases(select_cases(&REQUESTS), crash_while_working).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_survives_a_kill_during_replication() {
    run_cases(select_cases(&REPLICA), crash_while_working).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_survives_a_kill_during_a_failover() {
    run_cases(select_cases(&FAILOVER), crash_during_failover).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_survives_a_kill_during_the_first_failback() {
    run_cases(FAILBACK[..6].to_vec(), crash_during_failback).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_survives_a_kill_during_the_second_failback() {
    run_cases(FAILBACK[6..].to_vec(), crash_during_failback).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_survives_a_kill_between_the_mode_row_and_mode_word() {
    run_cases(MODE_ROW[..2].to_vec(), crash_during_brief_outage).await;
    run_cases(MODE_ROW[2..].to_vec(), crash_during_failback).await;
}

async fn crash_while_working(case: Case) {
    let mut scenario = Scenario::new(false);
    scenario.start_both(case.fault(), case.is_leader).await;
    scenario.victim().wait_for_fault().await;

    scenario.assert_healthy(true).await;
    scenario.assert_survives_outage(true).await;
    scenario.finish(true).await;
}

/// Kills the victim during the nth failover. The survivor is suspended, so that the victim has to run the failover.
async fn crash_during_failover(case: Case) {
    let mut scenario = Scenario::new(case.nth > 1);
    scenario.start_both(case.fault(), case.is_leader).await;

    for round in 1..=case.nth {
        scenario.victim().wait_for_progress().await;
        scenario.survivor().suspend().await;
        scenario.server.kill9();
        if round < case.nth {
            scenario.wait_for_backend("sqlite").await;
            scenario.survivor().resume();
            scenario.restart_redis();
            scenario.wait_for_backend("redis").await;
        }
    }

    scenario.victim().wait_for_fault().await;
    scenario.survivor().resume();

    scenario.assert_healthy(true).await;
    assert_eq!(scenario.condition().await.engine.word(), "sqlite");

    scenario.restart_redis();
    scenario.assert_survives_outage(true).await;
    scenario.finish(true).await;
}

/// Kills the victim during a failover. Redis is back before the survivor notices that it was down.
async fn crash_during_brief_outage(case: Case) {
    let mut scenario = Scenario::new(false);
    scenario.start_both(case.fault(), case.is_leader).await;

    scenario.victim().wait_for_progress().await;
    scenario.survivor().suspend().await;
    scenario.server.kill9();
    if case.after == READY {
        scenario.victim().wait_for_fault().await;
        scenario.restart_redis();
    } else {
        scenario.wait_for_backend("sqlite").await;
        scenario.restart_redis();
        scenario.victim().wait_for_fault().await;
    }

    scenario.survivor().resume();

    scenario.assert_healthy(true).await;
    scenario.assert_survives_outage(true).await;
    scenario.finish(true).await;
}

/// Kills the victim during the nth failback.
async fn crash_during_failback(case: Case) {
    let mut scenario = Scenario::new(case.nth > 1);
    scenario.start_both(case.fault(), case.is_leader).await;

    for round in 1..=case.nth {
        scenario.survivor().wait_for_progress().await;
        scenario.kill_redis().await;
        scenario.survivor().wait_for_progress().await;
        scenario.restart_redis();
        if round < case.nth {
            scenario.wait_for_backend("redis").await;
        }
    }

    scenario.victim().wait_for_fault().await;

    scenario.assert_healthy(true).await;
    scenario.assert_survives_outage(true).await;
    scenario.finish(true).await;
}

/// Kills while the state is first copied to Redis.
const FIRST_FAILBACK: [Case; 3] = [
    at("failback/closed", 1, READY, true),
    at("failback/written", 1, READY, true),
    at("failback/opened", 1, READY, true),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_created_on_sqlite_survives_a_kill_during_its_failback() {
    run_cases(FIRST_FAILBACK, crash_during_first_copy).await;
}

async fn crash_during_first_copy(case: Case) {
    let mut scenario = Scenario::new(true);
    scenario.server.kill9();
    scenario.start_both(case.fault(), case.is_leader).await;

    scenario.survivor().wait_for_progress().await;
    scenario.restart_redis();
    scenario.victim().wait_for_fault().await;

    scenario.assert_healthy(true).await;
    scenario.assert_survives_outage(true).await;
    scenario.finish(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_survives_a_kill_while_it_is_created() {
    run_cases(CREATION, crash_during_creation).await;
}

async fn crash_during_creation(case: Case) {
    let mut scenario = Scenario::new(false);
    scenario.start_victim(case.fault(), false);
    scenario.victim().wait_for_fault().await;

    scenario.assert_protected_immediately().await;
    scenario.start_survivor();
    scenario.start_working();

    scenario.assert_healthy(true).await;
    scenario.assert_survives_outage(true).await;
    scenario.finish(true).await;
}

/// Redis loses the namespace before SQLite has a copy, so it has to be recreated.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_survives_a_kill_while_it_is_recreated() {
    let mut scenario = Scenario::new(false);
    let tasks = vec![NewTask::titled("lost")];
    scenario
        .connect_patiently()
        .run(&Actor::Human("eve".into()), CreateTasks::from_sealed(tasks))
        .await
        .unwrap();

    scenario.delete_local_state();
    let connection = scenario.connect_patiently();
    connection.run(&Actor::System, Tick { most: 1 }).await.unwrap();
    assert!(!scenario.condition().await.protected, "no process has copied the data");
    scenario.server.command(&["FLUSHALL"]);

    scenario.start_victim(CREATION[0].fault(), false);
    scenario.victim().wait_for_fault().await;

    scenario.assert_protected_immediately().await;
    scenario.start_survivor();
    scenario.start_working();

    scenario.assert_healthy(true).await;
    scenario.assert_survives_outage(true).await;
    scenario.finish(true).await;
}

/// Kills while Redis's state is copied to an empty SQLite database: at the first mode row, after the copy, after the
/// remaining events, and at the mode row that marks the replica as complete.
const RESYNC: [Case; 4] = [
    at("mode/row", 1, "", true),
    at("replica/applied", 1, "", true),
    at("replica/applied", 2, "", true),
    at("mode/row", 2, "", true),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_survives_a_kill_during_a_resync() {
    run_cases(RESYNC, crash_during_resync).await;
}

async fn crash_during_resync(case: Case) {
    let mut scenario = Scenario::without_local_state().await;
    scenario.start_victim(case.fault(), false);
    scenario.victim().wait_for_fault().await;

    scenario.start_survivor();
    scenario.assert_healthy(true).await;
    scenario.assert_survives_outage(true).await;
    scenario.finish(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_survives_a_kill_during_a_manual_switch() {
    run_cases(
        ["mode/row", "failover/preparing", "failover/read", "failover/installed"],
        crash_during_manual_switch,
    )
    .await;
}

/// Kills the victim during a manual failover while Redis is healthy. The other processes aren't notified, and the
/// leader finishes the failover.
async fn crash_during_manual_switch(failpoint: &'static str) {
    let mut scenario = Scenario::new(false);
    scenario.start_survivor();
    scenario.start_working();
    // By now, it has opened all its connections and sent its first heartbeat.
    scenario.survivor().wait_for_tasks(60).await;

    scenario.start_victim(at(failpoint, 1, READY, false).fault(), true);
    scenario.victim().wait_for_fault().await;

    scenario.wait_for_backend("sqlite").await;
    scenario.assert_healthy(true).await;

    switch_to_redis(&scenario.observer).await;
    scenario.assert_healthy(true).await;

    scenario.assert_survives_outage(true).await;
    scenario.finish(true).await;
}

/// The failback is aborted because Redis dies in the middle of it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workspace_survives_a_kill_while_a_failback_is_aborted() {
    let mut scenario = Scenario::new(false);
    let fault = Fault {
        kills_redis: true,
        ..at("mode/row", 1, "failback/closed", true).fault()
    };
    scenario.start_both(fault, true).await;

    scenario.kill_redis().await;
    scenario.restart_redis();
    scenario.victim().wait_for_fault().await;

    scenario.assert_healthy(true).await;
    scenario.restart_redis();
    scenario.assert_survives_outage(true).await;
    scenario.finish(true).await;
}
