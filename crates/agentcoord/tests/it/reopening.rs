//! A session that has expired can be replaced, and one that was ended on purpose can't.

use std::time::Duration;

use agentcoord::core::agent::{Deregister, EvictAgent};
use agentcoord::core::op::Actor;
use agentcoord::session::ReopeningClient;
use agentcoord::{Error, NewTask};
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use crate::support::test_env::TestEnv;

async fn serve(mut coord: agentcoord::CoordinationClient) -> agentcoord::Result<()> {
    loop {
        let worker = coord.worker("shout").concurrency(8);
        match worker.run(|task| async move { Ok(task.title().to_uppercase()) }).await {
            // This fails if the session was closed or evicted.
            Err(_) if coord.is_lost() => coord = coord.reopen().await?,
            outcome => return outcome.map(drop),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn loop_that_reopens_survives_an_empty_restart_and_stops_when_evicted() {
    let mut server = RedisServer::start();
    let host = TestEnv::shared_at(&server.url()).patient();
    let old_lead = host.session("lead").await.unwrap();
    let child = host.session("child").parent(old_lead.owner()).await.unwrap();
    let service = host.session("service").await.unwrap();
    assert_eq!(old_lead.reopen().await.unwrap().session_id(), old_lead.session_id());

    server.restart_empty();
    let service = tokio::spawn(serve(service));
    let lead = old_lead.reopen().await.unwrap();
    assert!(matches!(old_lead.create_task("late").await, Err(Error::Stale { .. })));
    assert!(matches!(child.reopen().await, Err(Error::Stale { .. })));

    let task = lead.create_task(NewTask::titled("hi").tag("shout")).await.unwrap();
    assert_eq!(lead.wait_task(&task).await.unwrap().result::<String>().unwrap(), "HI");

    let evict = EvictAgent {
        session: None,
        agent: Some(lead.store().await.unwrap().agent("service").await.unwrap().key),
        reason: "no heartbeat".to_owned(),
        audit: "{}".to_owned(),
    };
    lead.connection()
        .run(&Actor::Human("grace".to_owned()), evict)
        .await
        .unwrap();
    assert!(matches!(service.await.unwrap(), Err(Error::Stale { .. })));

    lead.run(Deregister { reason: None }).await.unwrap();
    assert!(matches!(lead.reopen().await, Err(Error::Stale { .. })));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn worker_continues_under_its_name_after_a_partition() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let near = TestEnv::shared_at(&server.url()).patient();
    let far = TestEnv::shared_at(&proxy.url()).patient();
    let first = near.session("worker").await.unwrap();
    let second = far.session("worker").ttl(Duration::from_secs(2)).await.unwrap();
    let _lock = second.lock_file("a").await.unwrap();

    proxy.refuse();
    proxy.reset();
    let sessions = ReopeningClient::new(second.clone());
    let worker = sessions.worker([]).until_empty();
    let worker = tokio::spawn(worker.run(|_| async { Ok(()) }));

    drop(first.lock_file("a").wait(TEST_TIMEOUT).await.unwrap());
    first.create_task("task").await.unwrap();
    first.close().await.unwrap();
    proxy.heal();

    assert_eq!(worker.await.unwrap().unwrap().completed, 1);
    assert_eq!(sessions.current().name(), "worker-2");
}

async fn count_tasks(client: &agentcoord::CoordinationClient) -> usize {
    client.tasks().await.unwrap().len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedule_outlives_the_session_that_started_it() {
    let mut server = RedisServer::start();
    let host = TestEnv::shared_at(&server.url()).patient();
    let old = host.session("service").await.unwrap();
    old.schedule("tick", "* * * * * *", "Tick").await.unwrap();

    server.restart_empty();
    let new = old.reopen().await.unwrap();
    // Whether an expired session can be closed doesn't matter here.
    drop(old.close().await);

    let before = count_tasks(&new).await;
    wait::until_async("two more runs", async || count_tasks(&new).await >= before + 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn service_continues_in_a_new_session_until_it_is_closed() {
    let mut server = RedisServer::start();
    let host = TestEnv::shared_at(&server.url()).patient();
    let first = host.session("service").await.unwrap();
    let coord = ReopeningClient::new(first.clone());
    let worker = tokio::spawn(coord.worker([]).run(async |task| Ok(task.title().to_uppercase())));

    server.restart_empty();
    let task = wait::until_ok_async("a new session", async || coord.current().create_task("hi").await).await;
    let outcome = coord.current().wait_task(&task).await.unwrap();
    assert_eq!(outcome.result::<String>().unwrap(), "HI");
    assert_ne!(coord.current().session_id(), first.session_id());

    coord.clone().close().await.unwrap();
    assert!(matches!(worker.await.unwrap(), Err(Error::Stale { .. })));
    assert!(matches!(
        coord.current().create_task("late").await,
        Err(Error::Stale { .. })
    ));
}
