//! What readers get from a task's stream. Each test that takes an `env` runs on both backends.

use std::future::pending;

use agentcoord::core::history::PruneHistory;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::limits;
use agentcoord::core::op::Actor;
use agentcoord::task::{Chunk, TaskStream};
use agentcoord::workflow::WorkflowError;
use agentcoord::{CoordinationClient, Error, Failure, Task};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::count_connections;
use agentcoord_testkit::wait;
use futures_util::TryStreamExt;
use futures_util::future::join_all;

use crate::support::streams::{
    claim, claim_new_task, describe, read_all, read_next, read_rest, say, wait_for_call_log,
};
use crate::support::test_env::TestEnv;

/// Runs a step that emits a word and then stalls, and forgets it once the word is stored, as a killed worker would.
async fn abandon_after(task: &Task, step: &str, word: &str, stream: &mut TaskStream) {
    let mut stalled = Box::pin(task.step(step, async || {
        task.emit(word)?;
        pending::<Result<(), WorkflowError>>().await
    }));
    let stored = async {
        assert_eq!(read_next(stream).await, format!("{step}: {word}"));
        wait_for_call_log(task).await;
    };
    tokio::select! {
        _ = &mut stalled => unreachable!(),
        () = stored => std::mem::forget(stalled),
    }
}

/// Ends a claim behind its holder's back.
async fn requeue(client: &CoordinationClient, task: &Task) {
    client.cancel_task(task.id(), None).await.unwrap();
    client.retry_task(task.id()).await.unwrap();
}

macro_rules! on_both_backends {
    ($($name:ident),+ $(,)?) => {$(
        mod $name {
            #[tokio::test]
            async fn on_sqlite() {
                super::$name(super::TestEnv::sqlite()).await;
            }

            #[tokio::test]
            async fn on_redis() {
                super::$name(super::TestEnv::redis()).await;
            }
        }
    )+};
}

on_both_backends!(
    a_reader_can_continue_after_any_chunk,
    a_failed_step_is_reset_and_a_late_reader_never_sees_it,
    the_next_run_resets_a_renamed_step_and_the_stale_one_is_ignored,
    a_retry_resets_the_steps_that_it_forgets,
    a_cancelled_task_keeps_its_partial_reply,
    a_step_that_emits_too_much_gets_a_gap,
);

async fn a_reader_can_continue_after_any_chunk(env: TestEnv) {
    let coord = env.session("writer").await.unwrap();
    let task = claim_new_task(&coord).await;
    say(&task, "first", &["a", "b"]).await;
    task.release().await.unwrap();

    let task = claim(&coord).await;
    say(&task, "first", &["replayed"]).await;
    say(&task, "second", &["c", "d"]).await;
    task.complete(()).await.unwrap();

    let expected = ["first: a", "first: b", "second: c", "second: d"];
    assert_eq!(read_all(&coord, &task).await, expected);
    let open = async |cursor: &str| coord.stream(task.id(), Some(cursor)).await;
    let chunks: Vec<Chunk> = open("").await.unwrap().try_collect().await.unwrap();
    for (index, chunk) in chunks.iter().enumerate() {
        assert_eq!(
            read_rest(open(&chunk.cursor).await.unwrap()).await,
            expected[index + 1..]
        );
    }

    let unknown = read_rest(open("7-7-7").await.unwrap()).await;
    assert_eq!(unknown, [&["reset all"], &expected[..]].concat());
    assert!(matches!(open("7").await, Err(Error::Invalid { .. })));
}

async fn a_failed_step_is_reset_and_a_late_reader_never_sees_it(env: TestEnv) {
    let coord = env.session("writer").await.unwrap();
    let task = claim_new_task(&coord).await;
    let mut stream = coord.stream(task.id(), None).await.unwrap();

    let fail = async || {
        task.emit("wrong")?;
        assert_eq!(read_next(&mut stream).await, "reply: wrong");
        Err::<(), _>(Failure::retry("overloaded"))
    };
    task.step("reply", fail).await.unwrap_err();
    assert_eq!(read_next(&mut stream).await, "reset reply");

    say(&task, "reply", &["right"]).await;
    task.complete(()).await.unwrap();
    assert_eq!(read_rest(stream).await, ["reply: right"]);
    assert_eq!(read_all(&coord, &task).await, ["reply: right"]);
}

async fn the_next_run_resets_a_renamed_step_and_the_stale_one_is_ignored(env: TestEnv) {
    let coord = env.session("writer").await.unwrap();
    let stale = claim_new_task(&coord).await;
    let mut stream = coord.stream(stale.id(), None).await.unwrap();
    say(&stale, "greeting", &["hello"]).await;
    assert_eq!(read_next(&mut stream).await, "greeting: hello");

    let outlive_claim = async || {
        stale.emit("half")?;
        assert_eq!(read_next(&mut stream).await, "reply: half");
        requeue(&coord, &stale).await;
        stale.emit("too late")
    };
    stale.step("reply", outlive_claim).await.unwrap_err();
    let mut late = coord.stream(stale.id(), None).await.unwrap();
    let stored = late.next_batch().await.unwrap();
    assert_eq!(
        Vec::from_iter(stored.iter().map(describe)),
        ["greeting: hello", "reply: half"]
    );

    let task = claim(&coord).await;
    say(&task, "greeting", &["replayed"]).await;
    say(&task, "answer", &["whole"]).await;
    task.complete(()).await.unwrap();
    assert_eq!(read_rest(stream).await, ["reset reply", "answer: whole"]);
    assert_eq!(read_all(&coord, &task).await, ["greeting: hello", "answer: whole"]);
}

async fn a_retry_resets_the_steps_that_it_forgets(env: TestEnv) {
    let coord = env.session("writer").await.unwrap();
    let task = claim_new_task(&coord).await;
    for step in ["one", "two", "three"] {
        say(&task, step, &["old"]).await;
    }
    task.fail(Failure::fatal("wrong")).await.unwrap();

    coord.restart_task_from(task.id(), "two").await.unwrap();
    let task = claim(&coord).await;
    say(&task, "one", &["new"]).await;
    say(&task, "two", &["new"]).await;
    task.fail(Failure::fatal("wrong again")).await.unwrap();
    assert_eq!(read_all(&coord, &task).await, ["one: old", "two: new"]);

    coord.restart_task(task.id()).await.unwrap();
    let task = claim(&coord).await;
    say(&task, "one", &["newest"]).await;
    task.complete(()).await.unwrap();
    assert_eq!(read_all(&coord, &task).await, ["one: newest"]);
}

async fn a_cancelled_task_keeps_its_partial_reply(env: TestEnv) {
    let coord = env.session("writer").await.unwrap();
    let task = claim_new_task(&coord).await;
    let mut stream = coord.stream(task.id(), None).await.unwrap();
    abandon_after(&task, "reply", "half", &mut stream).await;

    coord.cancel_task(task.id(), None).await.unwrap();
    assert_eq!(read_rest(stream).await, [""; 0]);
    assert_eq!(read_all(&coord, &task).await, ["reply: half"]);
}

async fn a_step_that_emits_too_much_gets_a_gap(env: TestEnv) {
    let coord = env.session("writer").await.unwrap();
    let task = claim_new_task(&coord).await;
    say(&task, "long", &["start", &"x".repeat(limits::STREAM_BYTES), "end"]).await;
    say(&task, "short", &["fits"]).await;
    task.complete(()).await.unwrap();

    assert_eq!(
        read_all(&coord, &task).await,
        ["long: start", "gap long", "short: fits"]
    );
}

#[tokio::test]
async fn emitting_outside_a_step_fails_the_task() {
    let env = TestEnv::sqlite();
    let coord = env.session("writer").await.unwrap();
    let task = claim_new_task(&coord).await;

    assert!(matches!(task.emit("word"), Err(WorkflowError::Fatal(_))));
    assert!(task.complete(()).await.is_err());
}

/// Checks that erasing and pruning each delete one task's stream. `count_streams` looks at the backend directly.
async fn check_deletion(env: &TestEnv, count_streams: impl Fn(&CoordinationClient) -> usize) {
    let coord = env.session("writer").await.unwrap();
    let tasks = [claim_new_task(&coord).await, claim_new_task(&coord).await];
    for task in &tasks {
        say(task, "reply", &["secret"]).await;
        task.complete(()).await.unwrap();
    }
    assert_eq!(count_streams(&coord), 2);

    let ada = Actor::Human("ada".to_owned());
    let id = IdPrefix::parse("id", tasks[0].id()).unwrap();
    coord.connection().erase_tasks(&ada, &[id]).await.unwrap();
    assert_eq!(count_streams(&coord), 1);

    let everything = PruneHistory { older_than: 0, keep: 0 };
    wait::until_async("the prune", async || {
        coord.connection().run(&ada, everything).await.unwrap();
        count_streams(&coord) == 0
    })
    .await;
}

#[tokio::test]
async fn deleting_a_task_deletes_its_stream_from_redis() {
    let server = RedisServer::start();
    check_deletion(&TestEnv::shared_at(&server.url()).patient(), |_| {
        let count = server.command(&["EVAL", "return #redis.call('KEYS', '*stream/*')", "0"]);
        count.trim().trim_start_matches(':').parse().unwrap()
    })
    .await;
}

#[tokio::test]
async fn deleting_a_task_deletes_its_stream_from_sqlite() {
    let env = TestEnv::sqlite();
    check_deletion(&env, |coord| {
        let namespaces = env.dir.path().join("state/namespaces");
        let path = namespaces.join(coord.connection().namespace()).join("agentcoord.db");
        let read_only = rusqlite::OpenFlags::SQLITE_OPEN_READ_ONLY;
        let database = rusqlite::Connection::open_with_flags(path, read_only).unwrap();
        let count = database.query_row("SELECT count(DISTINCT task) FROM stream", [], |row| {
            row.get::<_, u32>(0)
        });
        count.unwrap() as usize
    })
    .await;
}

#[tokio::test]
async fn readers_share_a_connection_and_leave_no_subscriptions() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let coord = env.session("writer").await.unwrap();
    let count_channels = || {
        let count = server.command(&["EVAL", "return #redis.call('PUBSUB', 'CHANNELS', '*stream/*')", "0"]);
        count.trim().trim_start_matches(':').parse::<usize>().unwrap()
    };

    let mut tasks = Vec::new();
    let mut readers = Vec::new();
    for _ in 0..20 {
        let task = claim_new_task(&coord).await;
        readers.push(tokio::spawn(read_rest(coord.stream(task.id(), None).await.unwrap())));
        tasks.push(task);
    }
    wait::until_async("the readers", async || count_channels() == 20).await;
    let connections = count_connections(&server);
    assert!(connections <= 3, "{connections}");

    for task in &tasks {
        say(task, "reply", &["word"]).await;
        task.complete(()).await.unwrap();
    }
    for chunks in join_all(readers).await {
        assert_eq!(chunks.unwrap(), ["reply: word"]);
    }
    wait::until_async("no subscriptions", async || count_channels() == 0).await;
}
