//! A stream can lose values that a step keeps, but its readers always find out.

use agentcoord::core::engine::EngineKind;
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::redis_server::RedisServer;

use super::{wait_for_backend, with_quick_failback};
use crate::support::streams::{claim, claim_new_task, read_all, read_next, read_rest, say, wait_for_call_log};
use crate::support::test_env::TestEnv;

#[tokio::test]
async fn a_change_of_backend_is_a_gap_for_anyone_who_has_missed_a_value() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let coord = with_quick_failback(env.session("writer")).await.unwrap();
    wait_for_backend(&coord, EngineKind::Redis).await;
    let finished = claim_new_task(&coord).await;
    say(&finished, "reply", &["gone"]).await;
    finished.complete(()).await.unwrap();

    let task = claim_new_task(&coord).await;
    let mut attentive = coord.stream(task.id(), None).await.unwrap();
    let reply = async || {
        task.emit("before")?;
        assert_eq!(read_next(&mut attentive).await, "reply: before");
        wait_for_call_log(&task).await;
        server.kill9();
        task.emit("after")
    };
    task.step("reply", reply).await.unwrap();
    task.complete(()).await.unwrap();

    assert_eq!(read_rest(attentive).await, ["reply: after"]);
    assert_eq!(read_all(&coord, &task).await, ["gap all", "gap reply", "reply: after"]);
    assert_eq!(read_all(&coord, &finished).await, ["gap all"]);
}

#[tokio::test]
async fn sqlite_never_serves_a_stream_that_has_grown_on_redis() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let coord = with_quick_failback(env.session("writer")).await.unwrap();
    let task = claim_new_task(&coord).await;

    server.kill9();
    say(&task, "first", &["on SQLite"]).await;
    server.restart();
    wait_for_backend(&coord, EngineKind::Redis).await;
    say(&task, "second", &["on Redis"]).await;
    task.complete(()).await.unwrap();

    server.kill9();
    wait_for_backend(&coord, EngineKind::Sqlite).await;
    assert_eq!(read_all(&coord, &task).await, ["gap all"]);
}

#[tokio::test]
async fn an_expired_stream_is_a_gap_and_later_steps_are_whole() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let coord = env.session("writer").detection(TEST_TIMEOUT).await.unwrap();
    let task = claim_new_task(&coord).await;
    let mut behind = coord.stream(task.id(), None).await.unwrap();
    say(&task, "first", &["read"]).await;
    assert_eq!(read_next(&mut behind).await, "first: read");
    say(&task, "second", &["missed"]).await;
    task.release().await.unwrap();

    // This only shortens a lifetime that's already limited.
    let expire = "return redis.call('PEXPIRE', redis.call('KEYS', '*stream/*')[1], 0, 'XX')";
    assert!(server.command(&["EVAL", expire, "0"]).contains('1'));
    assert_eq!(read_next(&mut behind).await, "reset all");
    assert_eq!(read_next(&mut behind).await, "gap all");

    let task = claim(&coord).await;
    for step in ["first", "second", "third"] {
        say(&task, step, &["new"]).await;
    }
    task.complete(()).await.unwrap();
    assert_eq!(read_rest(behind).await, ["third: new"]);
    assert_eq!(read_all(&coord, &task).await, ["gap all", "third: new"]);
}

#[tokio::test]
async fn a_full_redis_cuts_the_stream_but_saves_the_step() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let coord = env.session("writer").detection(TEST_TIMEOUT).await.unwrap();
    let task = claim_new_task(&coord).await;
    let mut stream = coord.stream(task.id(), None).await.unwrap();

    let reply = async || {
        task.emit("fits")?;
        assert_eq!(read_next(&mut stream).await, "reply: fits");
        drop(server.command(&["CONFIG", "SET", "maxmemory", "1"]));
        task.emit("refused")?;
        assert_eq!(read_next(&mut stream).await, "gap reply");
        drop(server.command(&["CONFIG", "SET", "maxmemory", "0"]));
        task.emit("out of context")
    };
    task.step("reply", reply).await.unwrap();

    drop(server.command(&["CONFIG", "SET", "maxmemory", "1"]));
    say(&task, "last", &["refused"]).await;
    task.complete(()).await.unwrap();
    assert_eq!(read_rest(stream).await, ["gap last"]);
}

#[tokio::test]
async fn a_step_that_redis_has_lost_is_reset_before_it_runs_again() {
    let mut server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let coord = env.session("writer").patience(TEST_TIMEOUT).await.unwrap();
    let task = claim_new_task(&coord).await;
    let mut stream = coord.stream(task.id(), None).await.unwrap();

    say(&task, "greet", &["hello"]).await;
    server.back_up();
    say(&task, "draft", &["first"]).await;
    assert_eq!(read_next(&mut stream).await, "greet: hello");
    assert_eq!(read_next(&mut stream).await, "draft: first");
    server.restart_from_backup();
    say(&task, "sign", &["regards"]).await;
    say(&task, "send", &["sent"]).await;
    assert_eq!(read_next(&mut stream).await, "sign: regards");
    assert_eq!(read_next(&mut stream).await, "send: sent");
    task.release().await.unwrap();

    let task = claim(&coord).await;
    for step in ["greet", "draft", "sign", "send"] {
        say(&task, step, &["second"]).await;
    }
    task.complete(()).await.unwrap();
    assert_eq!(read_rest(stream).await, ["reset draft", "draft: second"]);
}

#[tokio::test]
async fn a_redis_that_is_short_of_memory_drops_only_finished_tasks_streams() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let coord = env.session("writer").detection(TEST_TIMEOUT).await.unwrap();
    let running = claim_new_task(&coord).await;
    say(&running, "reply", &["kept"]).await;

    // Together, the streams are much larger than the server.
    drop(server.command(&["CONFIG", "SET", "maxmemory", "6mb"]));
    let text = "x".repeat(200_000);
    let mut finished = Vec::new();
    for _ in 0..60 {
        let task = claim_new_task(&coord).await;
        say(&task, "reply", &[&text]).await;
        task.complete(()).await.unwrap();
        finished.push(task);
    }

    assert_eq!(read_all(&coord, &finished[0]).await, ["gap all"]);
    running.complete(()).await.unwrap();
    assert_eq!(read_all(&coord, &running).await, ["reply: kept"]);
}
