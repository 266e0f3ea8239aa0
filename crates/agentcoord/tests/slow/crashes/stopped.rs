//! Processes are suspended in the middle of a switch, and resume after Redis has changed. The mode lock is never
//! broken: other processes wait for it.

use std::time::Duration;

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::engine::EngineKind;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CreateTasks, EditTask, TaskQueue};
use agentcoord::{Error, NewTask};
use agentcoord_testkit::wait;

use super::matrix::{Case, run_cases};
use super::process::{Fault, FaultKind, READY};
use super::scenario::{Scenario, switch_to_redis};

fn suspend_at(failpoint: &'static str) -> Fault {
    let case = Case {
        failpoint,
        nth: 1,
        after: READY,
        is_leader: true,
    };
    Fault {
        kind: FaultKind::Suspend,
        ..case.fault()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn others_wait_for_a_process_suspended_in_a_failover() {
    run_cases(
        ["failover/preparing", "failover/read", "failover/installed"],
        suspend_during_failover,
    )
    .await;
}

/// No process is served while another is suspended in a failover, even once Redis is back.
async fn suspend_during_failover(failpoint: &'static str) {
    let mut scenario = suspended_in_failover(failpoint).await;
    scenario.restart_redis();
    scenario.survivor().resume();
    scenario.assert_survivor_is_blocked().await;

    scenario.victim().resume();
    scenario.assert_healthy(false).await;
    scenario.assert_survives_outage(false).await;
    scenario.finish(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn error_names_the_suspended_process_that_holds_the_mode_lock() {
    let mut scenario = suspended_in_failover("failover/preparing").await;
    scenario.survivor().resume();

    let mut config = scenario.env.config();
    config.patience = Duration::from_millis(100);
    let refused = Connection::open(config, ProcessLifetime::OneShot).await.unwrap_err();
    assert!(matches!(refused, Error::Unavailable { .. }), "{refused:?}");
    assert!(
        refused.to_string().contains(&scenario.victim().pid().to_string()),
        "{refused}"
    );

    scenario.victim().resume();
    scenario.assert_healthy(false).await;
    scenario.restart_redis();
    scenario.assert_survives_outage(false).await;
    scenario.finish(false).await;
}

/// Suspends the victim at a failpoint in a failover. The survivor is suspended before it can notice the outage.
async fn suspended_in_failover(failpoint: &'static str) -> Scenario {
    let mut scenario = Scenario::new(false);
    scenario.start_both(suspend_at(failpoint), true).await;

    scenario.victim().wait_for_progress().await;
    scenario.survivor().suspend().await;
    scenario.server.kill9();
    scenario.victim().wait_for_fault().await;
    scenario
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn others_wait_for_a_suspended_failback_while_redis_restarts() {
    run_cases(
        [
            "failback/leaving",
            "failback/closed",
            "failback/written",
            "failback/opened",
        ],
        restart_redis_during_failback,
    )
    .await;
}

async fn restart_redis_during_failback(failpoint: &'static str) {
    let mut scenario = suspended_in_failback(failpoint).await;
    scenario.assert_survivor_is_blocked().await;
    scenario.restart_redis();

    scenario.victim().resume();
    scenario.assert_healthy(false).await;
    scenario.assert_survives_outage(false).await;
    scenario.finish(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redis_flushed_during_a_failback_never_serves_partial_data() {
    run_cases(["failback/copied", "failback/leaving"], flush_redis_during_failback).await;
}

/// Redis loses the copied data, but the server and the connection stay up.
async fn flush_redis_during_failback(failpoint: &'static str) {
    let mut scenario = suspended_in_failback(failpoint).await;
    drop(scenario.server.command(&["FLUSHALL"]));
    scenario.victim().resume();

    scenario.wait_for_backend("redis").await;
    scenario.assert_healthy(false).await;
    scenario.assert_survives_outage(false).await;
    scenario.finish(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sqlite_stays_active_if_redis_hangs_during_a_failback() {
    run_cases(["failback/closed", "failback/written"], hang_redis_during_failback).await;
}

async fn hang_redis_during_failback(failpoint: &'static str) {
    let mut scenario = suspended_in_failback(failpoint).await;
    scenario.server.pause();
    scenario.victim().resume();

    scenario.assert_healthy(false).await;
    assert_eq!(scenario.condition().await.engine.word(), "sqlite");

    scenario.server.resume();
    scenario.assert_survives_outage(false).await;
    scenario.finish(false).await;
}

/// The victim is blocked after copying the state but before taking the mode lock, and another process fails back.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overtaken_failback_is_abandoned() {
    // Stopping the whole process could catch another of its threads with the mode lock.
    let mut scenario = blocked_after_copy().await;
    scenario.assert_healthy(false).await;

    switch_to_redis(&scenario.observer).await;
    let epoch = scenario.condition().await.epoch;

    scenario.victim().resume();
    scenario.victim().wait_for_progress().await;
    scenario.assert_healthy(false).await;
    assert_eq!(scenario.condition().await.epoch, epoch);

    scenario.assert_survives_outage(false).await;
    scenario.finish(false).await;
}

/// The victim is suspended while it cleans up after a switch, and resumes once later switches have started.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn suspended_failback_cleanup_removes_no_live_data() {
    let mut scenario = suspended_in_failback("failback/arrived").await;
    scenario.assert_healthy(false).await;

    let operator = scenario.observer.clone();
    let switches = tokio::spawn(async move {
        operator.switch(EngineKind::Sqlite, "human:eve").await.unwrap();
        switch_to_redis(&operator).await;
    });
    // Let the switches get as far as they can while the victim is suspended.
    tokio::time::sleep(Duration::from_secs(1)).await;

    scenario.victim().resume();
    switches.await.unwrap();

    scenario.victim().wait_for_progress().await;
    scenario.assert_healthy(false).await;
    scenario.assert_survives_outage(false).await;
    scenario.finish(false).await;
}

/// No process is served until SQLite has everything. Otherwise, a response to a process without a journal could be
/// lost along with Redis.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn others_wait_for_a_leader_suspended_in_a_resync() {
    let mut scenario = Scenario::without_local_state().await;
    // The events after the copy are applied twice: before the lock is taken, and while it is held.
    let fault = Fault {
        after: String::new(),
        nth: 2,
        ..suspend_at("replica/applied")
    };
    scenario.start_victim(fault, false);
    scenario.victim().wait_for_fault().await;

    scenario.start_survivor();
    scenario.assert_survivor_is_blocked().await;

    scenario.victim().resume();
    scenario.assert_healthy(false).await;
    scenario.assert_survives_outage(false).await;
    scenario.finish(false).await;
}

/// Copying the state blocks neither the leader's other work nor any other process.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_reaps_dead_sessions_while_it_copies_the_state() {
    let mut scenario = blocked_after_copy().await;

    scenario.survivor().kill().await;
    wait::until_async("the leader to reap the session", async || {
        scenario.observer.store().await.unwrap().now().await.unwrap().0.sessions <= 1
    })
    .await;
    assert_eq!(scenario.condition().await.engine.word(), "sqlite");

    scenario.victim().resume();
    scenario.wait_for_backend("redis").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn text_deleted_and_rewritten_during_a_failback_is_copied() {
    // Stopping the whole process could catch another of its threads in a commit, which would block these writes.
    let mut scenario = blocked_after_copy().await;

    let person = Actor::Human("eve".into());
    let task = NewTask::titled("no worker can claim it").requires("rare");
    scenario
        .observer
        .run(&person, CreateTasks::new(vec![task.clone()]))
        .await
        .unwrap();

    for text in ["first", "second", "first"] {
        let edit = EditTask::new(task.id.clone()).description(Some(text.into()));
        scenario.observer.run(&person, edit).await.unwrap();
    }

    scenario.victim().resume();
    scenario.wait_for_backend("redis").await;
    let store = scenario.observer.store().await.unwrap();
    let detail = store.show(&(&task.id).into()).await.unwrap();
    assert_eq!(detail.description.as_deref(), Some("first"));
}

async fn suspended_in_failback(failpoint: &'static str) -> Scenario {
    interrupted_in_failback(suspend_at(failpoint)).await
}

/// Blocks only the leader's copying thread, once it has copied the state in a failback.
async fn blocked_after_copy() -> Scenario {
    let fault = Fault {
        kind: FaultKind::BlockThread,
        ..suspend_at("failback/copied")
    };
    interrupted_in_failback(fault).await
}

/// Runs a failback until the leader hits `fault`.
async fn interrupted_in_failback(fault: Fault) -> Scenario {
    let mut scenario = Scenario::new(false);
    scenario.start_both(fault, true).await;

    scenario.survivor().wait_for_progress().await;
    scenario.kill_redis().await;
    scenario.survivor().wait_for_progress().await;

    scenario.victim().make_idle().await;
    scenario.restart_redis();
    scenario.victim().wait_for_fault().await;
    scenario
}
