//! However Redis fails, agents continue without an error and no data is lost.

use std::time::Duration;

use agentcoord::core::approval::ApprovalStatus;
use agentcoord::core::audit::AuditLog;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::task::{NewTask, TaskQueue};
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use super::{DETECTION, active_backend, task_titles, wait_for_backend, with_quick_failback};
use crate::support::test_env::TestEnv;

/// Two agents on a workspace with Redis.
struct Fixture {
    server: RedisServer,
    env: TestEnv,
    one: CoordinationClient,
    two: CoordinationClient,
}

impl Fixture {
    async fn new(args: &[&str]) -> Self {
        Self::with_detection(args, TEST_TIMEOUT).await
    }

    async fn with_detection(args: &[&str], window: Duration) -> Self {
        let server = RedisServer::start_with("redis-server", args);
        let env = TestEnv::with_redis_at(&server.url());
        let one = with_quick_failback(env.session("one")).detection(window).await.unwrap();
        let two = with_quick_failback(env.session("two")).detection(window).await.unwrap();
        wait_for_backend(&one, EngineKind::Redis).await;
        assert!(one.connection().opened().await.unwrap().serving.protected);
        Self { server, env, one, two }
    }

    /// Breaks Redis with `fail` and restores it with `heal`, checking the workspace after each.
    async fn assert_survives(self, fail: impl FnOnce(&mut RedisServer), heal: impl FnOnce(&mut RedisServer)) {
        let Self {
            mut server,
            env,
            one: first,
            two: second,
        } = self;
        let one = &first;
        let two = &second;

        let lock = one.lock_file("a").await.unwrap();
        let mut task = NewTask::titled("first");
        task.description = Some("a text".into());
        let key = one.create_task(task).await.unwrap().key;
        let approval = one.request_approval("deploy", "it").await.unwrap();
        drop(server.command(&["SET", "somebody:elses", "kept"]));

        fail(&mut server);
        let refused = two.lock_file("a").await;
        assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");
        two.create_task(NewTask::titled("second")).await.unwrap();
        wait_for_backend(one, EngineKind::Sqlite).await;
        assert_eq!(task_titles(one).await, ["first", "second"]);

        let second_lock = one.lock_file("b").await.unwrap();
        assert!(second_lock.token() > lock.token());

        let newcomer = with_quick_failback(env.session("three")).await.unwrap();
        assert_eq!(
            active_backend(&newcomer).await,
            EngineKind::Sqlite,
            "a session opened during the outage uses the same backend"
        );

        heal(&mut server);
        wait_for_backend(one, EngineKind::Redis).await;
        assert!(one.connection().opened().await.unwrap().serving.protected);
        assert_eq!(task_titles(two).await, ["first", "second"]);

        let store = two.store().await.unwrap();
        let detail = TaskQueue::show(&store, &IdPrefix::parse("id", &key).unwrap())
            .await
            .unwrap();
        assert_eq!(detail.description.as_deref(), Some("a text"));

        let refused = newcomer.lock_file("a").await;
        assert!(matches!(refused, Err(Error::Held { .. })), "{refused:?}");
        lock.release().await.unwrap();
        let passed_on = two.lock_file("a").await.unwrap();
        assert!(passed_on.token() > second_lock.token());

        let pending = two
            .store()
            .await
            .unwrap()
            .approvals()
            .list(Some(ApprovalStatus::Pending))
            .await
            .unwrap();
        assert_eq!(pending.len(), 1, "the approval is still pending");
        approval.cancel().await.unwrap();

        wait::until_ok_async("both switches to be audited", async || {
            let log = AuditLog::read(&store, 0, 100).await.unwrap().items;
            // The failback is audited shortly afterwards. On a busy machine, there may also be another failover.
            let has = |switch: &str| log.iter().any(|entry| entry.entry.contains(switch));
            if has("\"redis to sqlite, epoch ") && has("\"sqlite to redis, epoch ") {
                Ok(())
            } else {
                Err(log)
            }
        })
        .await;

        for client in [first, second, newcomer] {
            client.close().await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_continue_when_redis_is_killed() {
    Fixture::new(&[])
        .await
        .assert_survives(RedisServer::kill9, RedisServer::restart)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_continue_when_redis_hangs() {
    Fixture::with_detection(&[], DETECTION)
        .await
        .assert_survives(|server| server.pause(), |server| server.resume())
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_continue_when_redis_is_flushed() {
    Fixture::new(&[])
        .await
        .assert_survives(|server| drop(server.command(&["FLUSHALL"])), |_| {})
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_continue_when_another_server_is_on_the_port() {
    Fixture::new(&[])
        .await
        .assert_survives(RedisServer::restart_empty, |_| {})
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_continue_when_redis_restarts_immediately() {
    Fixture::new(&[])
        .await
        .assert_survives(RedisServer::restart, |_| {})
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_continue_when_redis_comes_back_from_an_old_dump() {
    let fixture = Fixture::new(&[]).await;
    fixture.one.create_task(NewTask::titled("after")).await.unwrap();
    fixture.server.back_up();

    let task = fixture.one.claim_task(["none"]).await.unwrap();
    assert!(task.is_none());
    let task = fixture.one.claim_task([]).await.unwrap().unwrap();
    task.complete(()).await.unwrap();

    let Fixture {
        mut server,
        env,
        one,
        two,
    } = fixture;
    server.restart_from_backup();

    two.create_task(NewTask::titled("more")).await.unwrap();
    let claimed = one.claim_task([]).await.unwrap();
    assert!(claimed.is_some_and(|task| task.title() == "more"));

    wait_for_backend(&one, EngineKind::Redis).await;
    assert_eq!(task_titles(&two).await, ["after", "more"]);
    drop(env);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_continue_when_redis_is_full() {
    let set_max_memory =
        |server: &mut RedisServer, bytes: &str| drop(server.command(&["CONFIG", "SET", "maxmemory", bytes]));
    Fixture::with_detection(&[], DETECTION)
        .await
        .assert_survives(
            |server| set_max_memory(server, "1"),
            |server| set_max_memory(server, "0"),
        )
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_continue_when_redis_becomes_a_replica() {
    let follow = |server: &mut RedisServer, host: &str, port: &str| drop(server.command(&["REPLICAOF", host, port]));
    let fixture = Fixture::with_detection(&[], DETECTION).await;
    fixture
        .assert_survives(
            |server| follow(server, "127.0.0.1", "1"),
            |server| follow(server, "NO", "ONE"),
        )
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_continue_when_redis_cannot_save() {
    let save = |server: &mut RedisServer, points: &str| drop(server.command(&["CONFIG", "SET", "save", points]));
    let fail = |server: &mut RedisServer| {
        save(server, "1 1");
        drop(server.command(&["BGSAVE"]));
        wait::until("Redis to refuse writes", || {
            server
                .command(&["SET", "somebody:elses", "refused"])
                .starts_with("-MISCONF")
        });
    };

    // The dump's path is a directory, so saving fails.
    let fixture = Fixture::with_detection(&["--dbfilename", "appendonlydir"], DETECTION).await;
    fixture.assert_survives(fail, |server| save(server, "")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiters_survive_a_failover_and_a_failback() {
    let Fixture {
        mut server,
        env: _env,
        one,
        two,
    } = Fixture::new(&[]).await;

    let lock = one.lock_file("a").await.unwrap();
    let first_token = lock.token();
    let waiter = two.lock_file("a").wait(TEST_TIMEOUT).into_future();
    let worker = two.claim_task(["t"]).wait(TEST_TIMEOUT);

    let fail_over = async {
        wait::until_async("a lock waiter", async || {
            one.store().await.unwrap().now().await.unwrap().0.lock_waiters > 0
        })
        .await;
        server.kill9();
        lock.release().await.unwrap();
    };
    let both = async { tokio::join!(waiter, fail_over) };
    let (lock, ()) = tokio::time::timeout(TEST_TIMEOUT, both)
        .await
        .expect("the waiter should get the lock");
    let lock = lock.unwrap();
    assert!(lock.token() > first_token);
    assert_eq!(active_backend(&one).await, EngineKind::Sqlite);

    let claiming = async { worker.await.unwrap().expect("a task") };
    let fail_back = async {
        wait::until_async("a waiting claim", async || {
            one.store().await.unwrap().now().await.unwrap().0.task_waiters > 0
        })
        .await;
        server.restart();
        wait_for_backend(&one, EngineKind::Redis).await;
        let mut task = NewTask::titled("late");
        task.tags = vec!["t".into()];
        one.create_task(task).await.unwrap();
    };

    let both = async { tokio::join!(claiming, fail_back) };
    let (claimed, ()) = tokio::time::timeout(TEST_TIMEOUT, both)
        .await
        .expect("the waiter should get the task");
    assert_eq!(claimed.title(), "late");
    lock.release().await.unwrap();
}
