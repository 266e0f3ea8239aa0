//! A client's watchers share one follower of the event log, and its schedules share one check.

use std::time::Duration;

use agentcoord::core::op::Actor;
use agentcoord::flow::Scheduler;
use agentcoord::task::{TaskStatus, TaskWatch};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::{Traffic, count_connections};
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use futures_util::future::join_all;

use crate::support::test_env::TestEnv;

on_both_backends!(a_slow_watcher_misses_nothing_and_holds_up_no_other);

async fn next_note(watch: &mut TaskWatch) -> Option<String> {
    let task = wait::for_future("the next state", watch.next()).await;
    task.unwrap().unwrap().record.note
}

async fn a_slow_watcher_misses_nothing_and_holds_up_no_other(env: &TestEnv) {
    // This is more than the follower keeps for one watcher.
    const NOTES: usize = 300;

    let agent = env.session("web").await.unwrap();
    let id = agent.create_task("chat").await.unwrap().key;
    let task = agent.claim_task([]).await.unwrap().unwrap();
    let mut slow = agent.watch_task(&id).await.unwrap();
    let mut quick = agent.watch_task(&id).await.unwrap();

    task.progress("first", None).await.unwrap();
    for watch in [&mut slow, &mut quick] {
        assert_eq!(next_note(watch).await, None);
        assert_eq!(next_note(watch).await.as_deref(), Some("first"));
    }

    for number in 0..NOTES {
        task.progress(number.to_string(), None).await.unwrap();
        assert_eq!(next_note(&mut quick).await, Some(number.to_string()));
    }
    task.complete(()).await.unwrap();

    for number in 0..NOTES {
        assert_eq!(next_note(&mut slow).await, Some(number.to_string()));
    }
    for watch in [&mut slow, &mut quick] {
        assert_eq!(watch.next().await.unwrap().unwrap().status, TaskStatus::Completed);
        assert_eq!(watch.next().await.unwrap(), None);
    }
}

#[tokio::test]
async fn watchers_share_a_connection() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let agent = env.session("web").await.unwrap();

    let mut watches = Vec::new();
    let mut connections = Vec::new();
    for _ in 0..10 {
        let id = agent.create_task("chat").await.unwrap().key;
        let task = agent.claim_task([]).await.unwrap().unwrap();
        let mut watch = agent.watch_task(&id).await.unwrap();
        task.progress("typing", None).await.unwrap();
        while next_note(&mut watch).await.is_none() {}

        task.detach();
        watches.push(watch);
        connections.push(count_connections(&server));
    }
    // One for calls and one for the heartbeats.
    assert!(connections.iter().all(|count| *count <= 2), "{connections:?}");
}

#[tokio::test]
async fn a_watcher_continues_after_a_failover() {
    let mut server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url());
    let agent = env.session("web").patience(TEST_TIMEOUT).await.unwrap();
    let id = agent.create_task("chat").await.unwrap().key;
    let task = agent.claim_task([]).await.unwrap().unwrap();
    let mut watch = agent.watch_task(&id).await.unwrap();
    task.progress("on Redis", None).await.unwrap();
    while next_note(&mut watch).await.is_none() {}

    server.kill9();
    task.progress("on SQLite", None).await.unwrap();
    assert_eq!(next_note(&mut watch).await.as_deref(), Some("on SQLite"));
}

#[tokio::test]
async fn schedules_share_one_check_and_each_notices_its_removal() {
    const SCHEDULES: usize = 20;

    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let agent = env.session("cron").await.unwrap();
    let connection = agent.connection();

    let mut schedulers = Vec::new();
    for number in 0..SCHEDULES {
        let scheduler = Scheduler::new(
            format!("tenant-{number}"),
            "0 0 29 2 *".into(),
            "UTC".into(),
            "Bill".into(),
        );
        let scheduler = scheduler.unwrap().check_every(Duration::from_millis(50));
        scheduler.start(connection, &Actor::System).await.unwrap();
        schedulers.push(scheduler);
    }

    let mut traffic = Traffic::record(&server);
    let watch_and_remove = async {
        let mut commands = Vec::new();
        wait::until_async("a check of every schedule", async || {
            commands.extend(traffic.take());
            let reads_all = |command: &String| command.matches("schedule/all/").count() == SCHEDULES;
            commands.iter().any(reads_all)
        })
        .await;

        for number in 0..SCHEDULES {
            agent.unschedule(&format!("tenant-{number}")).await.unwrap();
        }
    };
    let running = join_all(schedulers.iter().map(|scheduler| scheduler.run(connection)));
    wait::for_future("the schedules to stop", async {
        tokio::join!(running, watch_and_remove)
    })
    .await;
}
