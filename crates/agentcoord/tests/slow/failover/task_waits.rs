//! Waits for tasks carry on through failovers, outages and gaps in the event log.

use std::time::Duration;

use agentcoord::core::engine::EngineKind;
use agentcoord::task::{OutcomeKind, TaskStatus};
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::redis_server::RedisServer;

use super::{wait_for_backend, with_quick_failback};
use crate::support::task_waits::{add_task, catch_up, complete, create_chain, outcome_names, prune, start_waiting};
use crate::support::test_env::TestEnv;

/// Acts as another agent while this thread is blocked, so that its waits can't keep up.
fn run_while_blocked(env: &TestEnv, act: impl AsyncFnOnce(&CoordinationClient) + Send) {
    let session = env.session("other");
    let run = || {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async { act(&session.await.unwrap()).await });
    };
    std::thread::scope(|scope| scope.spawn(run).join().unwrap());
}

#[tokio::test]
async fn wait_follows_its_tasks_to_sqlite_and_back() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let coord = with_quick_failback(env.session("planner")).await.unwrap();
    let [first, second, third] = create_chain(&coord).await;
    let wait = start_waiting(&coord, &[&first, &second, &third]).await;
    let during_outage = start_waiting(&coord, &[&second]).await;

    complete(&coord, &first, 1).await;
    server.kill9();
    wait_for_backend(&coord, EngineKind::Sqlite).await;
    complete(&coord, &second, 2).await;
    assert_eq!(outcome_names(&during_outage.await.unwrap()), ["completed"]);

    server.restart_empty();
    wait_for_backend(&coord, EngineKind::Redis).await;
    complete(&coord, &third, 3).await;

    let outcomes = wait.await.unwrap();
    let results: Vec<u8> = outcomes.iter().map(|outcome| outcome.result().unwrap()).collect();
    assert_eq!(results, [1, 2, 3]);
}

#[tokio::test]
async fn watcher_gets_every_note_on_the_way_to_sqlite_and_back() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let coord = with_quick_failback(env.session("planner")).await.unwrap();
    let id = add_task(&coord, "chat").await;
    let task = coord.claim_task_by_id(&id).await.unwrap();
    let mut watch = coord.watch_task(&id).await.unwrap();
    let report = async |note: &str| {
        task.progress(note, None).await.unwrap();
        for _ in 0..3 {
            add_task(&coord, "other").await;
        }
    };

    report("on Redis").await;
    server.kill9();
    wait_for_backend(&coord, EngineKind::Sqlite).await;
    report("on SQLite").await;
    server.restart_empty();
    wait_for_backend(&coord, EngineKind::Redis).await;
    report("back on Redis").await;

    for note in [None, Some("on Redis"), Some("on SQLite"), Some("back on Redis")] {
        let state = tokio::time::timeout(TEST_TIMEOUT, watch.next()).await.unwrap();
        assert_eq!(state.unwrap().unwrap().record.note.as_deref(), note);
    }
}

#[tokio::test]
async fn followers_carry_on_after_the_server_has_lost_events_and_reused_their_numbers() {
    let mut server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let coord = env.session("planner").patience(TEST_TIMEOUT).await.unwrap();
    let id = add_task(&coord, "chat").await;
    let wait = start_waiting(&coord, &[&id]).await;
    let mut watch = coord.watch_task(&id).await.unwrap();
    server.back_up();

    for _ in 0..5 {
        add_task(&coord, "lost").await;
    }
    let _lost_claim = coord.claim_task_by_id(&id).await.unwrap();
    while watch.next().await.unwrap().unwrap().status != TaskStatus::Claimed {}

    server.restart_from_backup();
    run_while_blocked(&env, async |other| {
        complete(other, &id, 1).await;
        for _ in 0..20 {
            add_task(other, "later").await;
        }
    });

    let state = tokio::time::timeout(TEST_TIMEOUT, watch.next()).await.unwrap();
    assert_eq!(state.unwrap().unwrap().status, TaskStatus::Completed);
    assert_eq!(outcome_names(&wait.await.unwrap()), ["completed"]);
}

#[tokio::test]
async fn outcomes_trimmed_from_the_log_are_found() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let coord = env.session("planner").await.unwrap();
    let pruned = add_task(&coord, "pruned").await;
    let kept = add_task(&coord, "kept").await;
    let [lost, _, unreachable] = create_chain(&coord).await;
    let [done, reachable] = create_chain(&coord).await;
    let wait = start_waiting(&coord, &[&pruned, &kept, &unreachable, &reachable]).await;

    let mut redis = redis::Client::open(server.url()).unwrap().get_connection().unwrap();
    run_while_blocked(&env, async |other| {
        complete(other, &pruned, 1).await;
        complete(other, &done, 2).await;
        other.cancel_task(&lost, None).await.unwrap();
        prune(other).await;
        complete(other, &kept, 3).await;
        add_task(other, "the only event that stays").await;

        let log: Vec<String> = redis::cmd("KEYS").arg("*:events").query(&mut redis).unwrap();
        let trim = [&log[0], "MAXLEN", "1"];
        redis::cmd("XTRIM").arg(&trim).exec(&mut redis).unwrap();
    });
    catch_up(&coord).await;
    complete(&coord, &reachable, 4).await;

    let outcomes = wait.await.unwrap();
    assert_eq!(
        outcome_names(&outcomes),
        ["pruned", "completed", "unreachable", "completed"]
    );
    assert_eq!(outcomes[2].kind, OutcomeKind::Unreachable { dependency: lost });
}

#[tokio::test]
async fn result_pruned_before_it_is_read_is_reported_as_pruned() {
    let env = TestEnv::sqlite();
    let coord = env.session("planner").await.unwrap();
    let id = add_task(&coord, "short-lived").await;
    let wait = start_waiting(&coord, &[&id]).await;

    run_while_blocked(&env, async |other| {
        complete(other, &id, 1).await;
        prune(other).await;
    });

    assert_eq!(outcome_names(&wait.await.unwrap()), ["pruned"]);
}

#[tokio::test]
async fn only_its_own_timeout_ends_a_wait_during_an_outage() {
    let mut server = RedisServer::start_with("redis-server", &["--appendonly", "yes", "--appendfsync", "always"]);
    let env = TestEnv::shared_at(&server.url());
    let impatient = env.session("planner").patience(Duration::from_millis(50));
    let coord = impatient.await.unwrap();
    let worker = env.session("worker").await.unwrap();
    let id = add_task(&coord, "slow").await;
    let endless = start_waiting(&coord, &[&id]).await;
    let limited = tokio::spawn(coord.wait_task(&id).timeout(Duration::from_millis(300)).into_future());

    server.kill9();
    let timed_out = tokio::time::timeout(TEST_TIMEOUT, limited).await.unwrap().unwrap();
    assert!(matches!(timed_out, Err(Error::Unavailable { .. })), "{timed_out:?}");

    server.restart();
    complete(&worker, &id, ()).await;
    assert_eq!(outcome_names(&endless.await.unwrap()), ["completed"]);
}
