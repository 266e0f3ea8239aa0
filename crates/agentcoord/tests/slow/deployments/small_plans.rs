//! Rented servers that limit memory and connections, or charge for each command.

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::engine::EngineKind;
use agentcoord::core::ids::Csn;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CreateTasks, NewTask};
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::{Traffic, count_connections};
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use tokio::task::JoinSet;

use crate::support::test_env::{TestEnv, open_namespace};

/// Enough events for a trim to be worthwhile.
const EVENTS: i64 = 800;

/// Fills the log without a session, so that there's no leader to trim or replicate it.
async fn fill_log(env: &TestEnv) -> Connection {
    let mut config = env.config();
    config.detection = TEST_TIMEOUT;
    config.patience = TEST_TIMEOUT;
    // With this, a round of upkeep that times out is soon repeated.
    config.retention.older_than = 0;

    let connection = Connection::open(config, ProcessLifetime::OneShot).await.unwrap();
    for _ in 0..EVENTS {
        add_task(&connection).await;
    }
    connection
}

async fn add_task(connection: &Connection) {
    let request = CreateTasks::new(vec![NewTask::titled("x".repeat(200))]);
    connection.run(&Actor::Human("eve".into()), request).await.unwrap();
}

fn leave_room(server: &RedisServer, bytes: u64) {
    let mut admin = redis::Client::open(server.url()).unwrap().get_connection().unwrap();
    let info: redis::InfoDict = redis::cmd("INFO").arg("memory").query(&mut admin).unwrap();
    let limit = info.get::<u64>("used_memory").unwrap() + bytes;
    server.command(&["CONFIG", "SET", "maxmemory", &limit.to_string()]);
}

async fn oldest_event(connection: &Connection) -> Csn {
    connection.store().await.unwrap().events(Csn(0), 1).await.unwrap()[0].csn
}

#[tokio::test]
async fn log_is_only_trimmed_near_a_limit() {
    for (maxmemory, query, oldest) in [
        ("0", "", 1),
        ("1gb", "", 1),
        ("1mb", "", 301),
        ("1gb", "?maxmemory=1mb", 301),
    ] {
        let server = RedisServer::start();
        let env = TestEnv::shared_at(&format!("{}{query}", server.url()));
        let connection = fill_log(&env).await;
        server.command(&["CONFIG", "SET", "maxmemory", maxmemory]);

        if oldest == 1 {
            connection.upkeep().await;
            assert_eq!(oldest_event(&connection).await, Csn(1));
        } else {
            let _leader = env.session("ada").await.unwrap();
            wait::until_async("a trim", async || oldest_event(&connection).await >= Csn(oldest)).await;
            assert!(oldest_event(&connection).await < Csn(400), "the newest events stay");
        }
    }
}

#[tokio::test]
async fn fallback_gets_the_events_before_they_are_trimmed() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&format!("{}?maxmemory=1mb", server.url()));
    let connection = fill_log(&env).await;

    let count_events = "return redis.call('XLEN', redis.call('KEYS', '*:events')[1])";
    wait::until_async("a trim", async || {
        connection.upkeep().await;
        server.command(&["EVAL", count_events, "0"]) == ":500"
    })
    .await;
    let replicated = open_namespace(&env, &connection).csn().unwrap();
    assert!(replicated > Csn(300));

    server.kill9();
    let (counts, _) = connection.store().await.unwrap().now().await.unwrap();
    assert_eq!((counts.pending, oldest_event(&connection).await), (EVENTS, Csn(1)));
}

#[tokio::test]
async fn failback_leaves_the_log_in_sqlite_if_redis_has_no_room_for_it() {
    let server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let ada = env.session("ada").detection(TEST_TIMEOUT).await.unwrap();
    ada.create_task(NewTask::titled("chatty")).await.unwrap();
    let task = ada.claim_task([]).await.unwrap().unwrap();
    for _ in 0..400 {
        task.progress("x".repeat(4_000), None).await.unwrap();
    }

    let connection = ada.connection();
    connection.switch(EngineKind::Sqlite, "human:eve").await.unwrap();
    leave_room(&server, 300_000);
    connection.switch(EngineKind::Redis, "human:eve").await.unwrap();
    assert_eq!(oldest_event(connection).await, Csn(1));
    task.progress("still claimed", None).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_write_makes_room_even_if_the_server_hides_its_limit() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let operator = fill_log(&env).await;

    let proxy = FaultProxy::start(server.port());
    proxy.edit_replies("\nmaxmemory:", "\nconcealed:");
    let host = TestEnv::shared_at(&proxy.url());
    let connection = Connection::open(host.config(), ProcessLifetime::OneShot).await.unwrap();
    add_task(&connection).await;

    leave_room(&server, 1_000_000);

    wait::until_async("the server to fill up", async || {
        for _ in 0..100 {
            add_task(&connection).await;
        }
        oldest_event(&operator).await > Csn(1)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_workers_use_two_connections_and_few_commands() {
    const WORKERS: usize = 5;
    /// 3,000 commands an hour, in which there are 360 heartbeats.
    const COMMANDS_PER_HEARTBEAT: usize = 8;

    let server = RedisServer::start();
    let hosts = [(); WORKERS].map(|()| TestEnv::shared_at(&server.url()));
    let mut traffic = Traffic::record(&server);
    let mut workers = JoinSet::new();
    for host in &hosts {
        let client = host.session("worker").await.unwrap();
        workers.spawn(async move { client.worker([]).concurrency(4).run(|_| async { Ok(()) }).await });
    }

    // The first rounds include the start-up.
    wait::until_ok_async("a quiet round of heartbeats", async || {
        let mut commands = Vec::new();
        wait::until_async("the heartbeats", async || {
            commands.extend(traffic.take());
            commands.iter().filter(|line| line.contains("agent/heartbeat")).count() >= WORKERS
        })
        .await;
        (commands.len() <= WORKERS * COMMANDS_PER_HEARTBEAT)
            .then_some(())
            .ok_or(commands.len())
    })
    .await;
    assert_eq!(count_connections(&server), 2 * WORKERS);
}

#[tokio::test]
async fn last_free_permit_is_the_only_one_requested() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let semaphore = env.session("ada").await.unwrap().semaphore("model", 32);
    let mut held = Vec::new();
    for _ in 0..31 {
        held.push(semaphore.acquire().await.unwrap());
    }

    let mut traffic = Traffic::record(&server);
    assert_eq!(semaphore.acquire().await.unwrap().slot(), 32);
    let requests = traffic.take().into_iter().filter(|line| line.contains("lock/acquire"));
    assert_eq!(requests.count(), 2, "one for the gate, and one for the permit");
}
