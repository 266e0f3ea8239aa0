//! Processes that are stopped in the middle of a switch and continue later, when the state of Redis has changed. The
//! lock of the mode is never broken: other processes wait for it.

use std::time::{Duration, Instant};

use agentcoord::core::engine::EngineKind;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CreateTasks, TaskQueue, UpdateTask};
use agentcoord::{Config, Connection, Error, NewTask, ProcessLifetime};
use agentcoord_testkit::TEST_TIMEOUT;

use super::matrix::{Case, each};
use super::process::{End, Fall, READY};
use super::scene::Scene;

fn stop_at(place: &'static str) -> End {
    End {
        fall: Fall::Stopped,
        ..Case {
            place,
            nth: 1,
            after: READY,
            is_leader: true,
        }
        .end()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_is_stopped_in_a_failover_is_waited_for() {
    each(
        ["failover/preparing", "failover/read", "failover/installed"],
        failing_over,
    )
    .await;
}

/// Checks that no process is served while another is stopped in a failover, even when Redis is back.
async fn failing_over(place: &'static str) {
    let mut scene = stopped_in_a_failover(place).await;
    scene.redis_comes();
    scene.other().go_on();
    scene.no_request_is_answered().await;
    scene.falling().go_on();
    scene.all_is_well(false).await;
    scene.an_outage_later(false).await;
    scene.ends(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn error_names_the_stopped_process_that_holds_the_mode_lock() {
    let mut scene = stopped_in_a_failover("failover/preparing").await;
    scene.other().go_on();
    let mut config = Config::new(scene.place.dir.path(), scene.place.dir.path().join("state"));
    config.redis_url.clone_from(&scene.place.redis_url);
    config.patience = Duration::from_millis(100);
    let refused = Connection::open(config, ProcessLifetime::OneShot).await.unwrap_err();
    assert!(matches!(refused, Error::Unavailable { .. }), "{refused:?}");
    assert!(
        refused.to_string().contains(&scene.falling().pid().to_string()),
        "{refused}"
    );
    scene.falling().go_on();
    scene.all_is_well(false).await;
    scene.redis_comes();
    scene.an_outage_later(false).await;
    scene.ends(false).await;
}

/// Returns a scene with a process stopped at a place in a failover. The other process is stopped before it can notice
/// the outage.
async fn stopped_in_a_failover(place: &'static str) -> Scene {
    let mut scene = Scene::new(false);
    scene.both_work(stop_at(place), true, false).await;
    scene.falling().gets_on().await;
    scene.other().stop().await;
    scene.server.kill9();
    scene.falling().falls().await;
    scene
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_stopped_in_a_failback_is_waited_for_and_redis_dies_meanwhile() {
    each(
        [
            "failback/leaving",
            "failback/closed",
            "failback/written",
            "failback/opened",
        ],
        failing_back,
    )
    .await;
}

async fn failing_back(place: &'static str) {
    let mut scene = stopped_in_a_failback(place).await;
    scene.no_request_is_answered().await;
    scene.redis_comes();
    scene.falling().go_on();
    scene.all_is_well(false).await;
    scene.an_outage_later(false).await;
    scene.ends(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_redis_that_is_flushed_in_the_middle_of_a_failback_does_not_serve_half_of_it() {
    each(["failback/copied", "failback/leaving"], flushed_in_a_failback).await;
}

/// Checks a failback in which Redis loses the copied data while the server and the connection stay.
async fn flushed_in_a_failback(place: &'static str) {
    let mut scene = stopped_in_a_failback(place).await;
    drop(scene.server.command(&["FLUSHALL"]));
    scene.falling().go_on();
    scene.served_by("redis").await;
    scene.all_is_well(false).await;
    scene.an_outage_later(false).await;
    scene.ends(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_redis_that_stops_to_answer_in_the_middle_of_a_failback_leaves_the_files_in_charge() {
    each(
        ["failback/closed", "failback/written"],
        stopping_to_answer_in_a_failback,
    )
    .await;
}

async fn stopping_to_answer_in_a_failback(place: &'static str) {
    let mut scene = stopped_in_a_failback(place).await;
    scene.server.pause();
    scene.falling().go_on();
    scene.all_is_well(false).await;
    assert_eq!(scene.condition().await.engine, "files");
    scene.server.resume();
    scene.an_outage_later(false).await;
    scene.ends(false).await;
}

/// Checks that a process that is stopped after the copy, and before it holds the lock, does not finish a failback that
/// others have overtaken.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failback_that_others_have_overtaken_is_not_finished() {
    let mut scene = stopped_in_a_failback("failback/copied").await;
    scene.all_is_well(false).await;
    scene.watch.switch(EngineKind::Redis, "human:eve").await.unwrap();
    let epoch = scene.condition().await.epoch;
    scene.falling().go_on();
    scene.falling().gets_on().await;
    scene.all_is_well(false).await;
    assert_eq!(scene.condition().await.epoch, epoch);
    scene.an_outage_later(false).await;
    scene.ends(false).await;
}

/// Checks that a process that is stopped while it removes the remains of a switch from Redis does not remove valid data
/// later.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_stopped_at_the_end_of_a_failback_removes_nothing_that_counts() {
    let mut scene = stopped_in_a_failback("failback/arrived").await;
    scene.all_is_well(false).await;
    let moves = scene.watch.clone();
    let moved = tokio::spawn(async move {
        moves.switch(EngineKind::Files, "human:eve").await?;
        moves.switch(EngineKind::Redis, "human:eve").await
    });
    // The switches go as far as they can while the process is stopped.
    tokio::time::sleep(Duration::from_secs(1)).await;
    scene.falling().go_on();
    moved.await.unwrap().unwrap();
    scene.falling().gets_on().await;
    scene.all_is_well(false).await;
    scene.an_outage_later(false).await;
    scene.ends(false).await;
}

/// Checks that no process is served before the files have everything. Otherwise an answer to a process without a
/// journal could be lost together with Redis.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_stopped_while_it_fills_files_that_were_lost_is_waited_for() {
    let mut scene = Scene::that_has_lost_its_files().await;
    // The events after the copy are applied twice: before the lock is taken, and while it is held.
    scene.start_falling(
        End {
            after: String::new(),
            nth: 2,
            ..stop_at("replica/applied")
        },
        false,
    );
    scene.falling().falls().await;
    scene.start_other();
    scene.no_request_is_answered().await;
    scene.falling().go_on();
    scene.all_is_well(false).await;
    scene.an_outage_later(false).await;
    scene.ends(false).await;
}

/// Checks that neither the leader's other work nor any other process waits while a state is copied.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_ends_the_sessions_of_the_dead_while_it_copies_a_state() {
    let mut scene = in_a_failback(End {
        fall: Fall::HeldUp,
        ..stop_at("failback/copied")
    })
    .await;
    scene.other().is_killed().await;
    let give_up = Instant::now() + TEST_TIMEOUT;
    while scene.watch.store().await.unwrap().now().await.unwrap().0.sessions > 1 {
        assert!(Instant::now() < give_up, "the leader does not look");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(scene.condition().await.engine, "files");
    scene.falling().go_on();
    scene.served_by("redis").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_text_that_is_deleted_and_written_again_during_a_failback_arrives() {
    // Stopping the whole process could catch another of its threads in a commit, which would block these writes.
    let mut scene = in_a_failback(End {
        fall: Fall::HeldUp,
        ..stop_at("failback/copied")
    })
    .await;
    let person = Actor::Human("eve".into());
    let task = NewTask {
        requires: vec!["rare".into()],
        ..NewTask::titled("no worker can claim it")
    };
    let key = task.id.as_str()[..8].to_owned();
    scene
        .watch
        .run(&person, CreateTasks::new(vec![task.clone()]))
        .await
        .unwrap();
    for text in ["first", "second", "first"] {
        let edited = NewTask {
            description: Some(text.into()),
            ..task.clone()
        };
        scene
            .watch
            .run(&person, UpdateTask::new(key.clone(), edited))
            .await
            .unwrap();
    }
    scene.falling().go_on();
    scene.served_by("redis").await;
    let shown = scene
        .watch
        .store()
        .await
        .unwrap()
        .show(&(&task.id).into())
        .await
        .unwrap();
    assert_eq!(shown.description.as_deref(), Some("first"));
}

async fn stopped_in_a_failback(place: &'static str) -> Scene {
    in_a_failback(stop_at(place)).await
}

/// Returns a scene in which the leader has reached `end` during a failback.
async fn in_a_failback(end: End) -> Scene {
    let mut scene = Scene::new(false);
    scene.both_work(end, true, false).await;
    scene.other().gets_on().await;
    scene.redis_goes().await;
    scene.other().gets_on().await;
    scene.falling().rests().await;
    scene.redis_comes();
    scene.falling().falls().await;
    scene
}
