//! On Redis, following a task costs nothing like following the whole event log, and still misses no change.

use agentcoord::task::{TaskStatus, TaskWatch};
use agentcoord::{CoordinationClient, NewTask};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::Traffic;
use agentcoord_testkit::wait;

use crate::support::task_waits::{add_task, complete, create_chain, outcome_names, start_waiting};
use crate::support::test_env::TestEnv;

fn query<T: redis::FromRedisValue>(server: &RedisServer, command: &str, arguments: &[&str]) -> T {
    let mut connection = redis::Client::open(server.url()).unwrap().get_connection().unwrap();
    redis::cmd(command).arg(arguments).query(&mut connection).unwrap()
}

fn count_bytes_sent(server: &RedisServer) -> usize {
    let info: redis::InfoDict = query(server, "INFO", &["stats"]);
    info.get("total_net_output_bytes").unwrap()
}

/// Waits until this many tasks are being followed on their own channels.
async fn until_followed(server: &RedisServer, count: usize) {
    let is_reached = async || query::<Vec<String>>(server, "PUBSUB", &["CHANNELS", "*:wake:ended/*"]).len() == count;
    wait::until_async(&format!("{count} followed tasks"), is_reached).await;
}

async fn next_note(watch: &mut TaskWatch) -> Option<String> {
    let task = wait::for_future("the next state", watch.next()).await;
    task.unwrap().unwrap().record.note
}

/// Returns how many bytes Redis sends while other tasks are being added, and until a task's follower has seen it end.
async fn measure_follower(server: &RedisServer, coord: &CoordinationClient, id: &str, follow: impl Future) -> usize {
    let before = count_bytes_sent(server);
    for _ in 0..500 {
        add_task(coord, "x".repeat(150)).await;
    }
    complete(coord, id, ()).await;
    wait::for_future("the task to end", follow).await;
    count_bytes_sent(server) - before
}

#[tokio::test]
async fn neither_a_wait_nor_a_watcher_downloads_other_tasks_events() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let coord = env.session("web").await.unwrap();

    let id = add_task(&coord, "unfollowed").await;
    let alone = measure_follower(&server, &coord, &id, std::future::ready(())).await;

    let id = add_task(&coord, "awaited").await;
    let waiting = start_waiting(&coord, &[&id]).await;
    let with_wait = measure_follower(&server, &coord, &id, waiting).await;

    let id = add_task(&coord, "watched").await;
    let mut watch = coord.watch_task(&id).await.unwrap();
    let watching = tokio::spawn(async move { while watch.next().await.unwrap().is_some() {} });
    let with_watcher = measure_follower(&server, &coord, &id, watching).await;

    // The titles alone would add 75 kB.
    let most = with_wait.max(with_watcher);
    assert!(most < alone + 50_000, "{alone}, {with_wait} and {with_watcher} bytes");
}

#[tokio::test]
async fn only_the_changes_that_someone_is_following_are_published() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let coord = env.session("web").await.unwrap();
    let unfollowed = add_task(&coord, "unfollowed").await;
    let awaited = add_task(&coord, "awaited").await;
    let watched = add_task(&coord, "watched").await;
    let _waiting = start_waiting(&coord, &[&awaited]).await;
    until_followed(&server, 1).await;
    let _watch = coord.watch_task(&watched).await.unwrap();
    until_followed(&server, 2).await;

    let mut traffic = Traffic::record(&server);
    for id in [&unfollowed, &awaited, &watched] {
        complete(&coord, id, ()).await;
    }

    let commands = traffic.take_with_scripts();
    let topics: Vec<&str> = commands
        .iter()
        .filter(|line| line.contains("\"PUBLISH\""))
        .filter_map(|line| line.rsplit('"').nth(1))
        .filter(|topic| topic.contains('/'))
        .collect();
    let expected = [
        format!("ended/{awaited}"),
        format!("changed/{watched}"),
        format!("ended/{watched}"),
    ];
    assert_eq!(topics, expected);
}

#[tokio::test]
async fn a_wait_follows_its_ancestors_and_leaves_no_subscription_behind() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let coord = env.session("web").await.unwrap();
    let [first, _, last] = create_chain(&coord).await;
    let waiting = start_waiting(&coord, &[&last]).await;
    until_followed(&server, 3).await;

    coord.cancel_task(&first, None).await.unwrap();
    assert_eq!(outcome_names(&waiting.await.unwrap()), ["unreachable"]);
    until_followed(&server, 0).await;
}

#[tokio::test]
async fn changes_that_nobody_announces_are_still_found() {
    let server = RedisServer::start();
    server.command(&["ACL", "SETUSER", "default", "-publish"]);
    let env = TestEnv::shared_at(&server.url()).patient();
    let coord = env.session("web").await.unwrap();
    let id = add_task(&coord, "chat").await;
    let task = coord.claim_task_by_id(&id).await.unwrap();
    let waiting = start_waiting(&coord, &[&id]).await;
    let mut watch = coord.watch_task(&id).await.unwrap();
    task.progress("ready", None).await.unwrap();
    while next_note(&mut watch).await.is_none() {}

    for note in ["same", "same"] {
        task.progress(note, None).await.unwrap();
        add_task(&coord, "other").await;
    }
    task.complete(()).await.unwrap();

    for note in ["same", "same"] {
        assert_eq!(next_note(&mut watch).await.as_deref(), Some(note));
    }
    assert_eq!(watch.next().await.unwrap().unwrap().status, TaskStatus::Completed);
    assert_eq!(outcome_names(&waiting.await.unwrap()), ["completed"]);
}

#[tokio::test]
async fn followers_miss_nothing_while_a_large_wait_comes_and_goes() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let coord = env.session("web").await.unwrap();
    let id = add_task(&coord, "chat").await;
    let task = coord.claim_task_by_id(&id).await.unwrap();
    let waiting = start_waiting(&coord, &[&id]).await;
    let mut watch = coord.watch_task(&id).await.unwrap();
    assert_eq!(next_note(&mut watch).await, None);
    task.progress("before", None).await.unwrap();

    // This many are followed through the whole log.
    let parts = coord.create_tasks((0..300).map(|_| NewTask::titled("part")).collect());
    let large_wait = tokio::spawn(coord.wait_tasks(&parts.await.unwrap()).into_future());
    until_followed(&server, 0).await;
    task.progress("during", None).await.unwrap();

    large_wait.abort();
    until_followed(&server, 1).await;
    task.progress("after", None).await.unwrap();
    task.complete(()).await.unwrap();

    for note in ["before", "during", "after"] {
        assert_eq!(next_note(&mut watch).await.as_deref(), Some(note));
    }
    assert_eq!(outcome_names(&waiting.await.unwrap()), ["completed"]);
}
