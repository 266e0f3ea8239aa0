//! `status` counts a long backlog of approvals or failures without reading it.

use std::path::Path;

use agentcoord::backend::BackendChoice;
use agentcoord::{CoordinationClient, Failure, NewTask};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::Traffic;

use crate::support::terminal::Repository;

const TASKS: usize = 450;

async fn open_session(server: &RedisServer, dir: &Path) -> CoordinationClient {
    let session = CoordinationClient::session("worker")
        .isolated()
        .dir(dir)
        .state_dir(dir.join("state"));
    let session = session.backend(BackendChoice::Redis).namespace("shared");
    session.redis_url(server.url()).await.unwrap()
}

#[tokio::test]
async fn status_only_reads_every_approval_for_json() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let state = tempfile::tempdir().unwrap();
    let agent = open_session(&server, state.path()).await;

    let tasks = (0..TASKS).map(|_| NewTask::titled("Refund"));
    agent.create_tasks(tasks.collect()).await.unwrap();
    let worker = agent.worker([]).concurrency(16).limit(TASKS as u64);
    let ask = worker.run(async |task| Ok(task.approval("refund", "Refund it").await.map(drop)?));
    ask.await.unwrap();
    agent.close().await.unwrap();

    let person = repository.on_redis(&server.url());
    let mut traffic = Traffic::record(&server);
    let text = person.run(&["status"]).expect_success();
    let commands = traffic.take();
    let count_reads = |table| commands.iter().filter(|command| command.contains(table)).count();
    assert!(count_reads(":approval:") <= 100 && count_reads(":task:") < TASKS);

    let listed = text.lines().filter(|line| line.contains("Refund it")).count();
    assert!(text.contains(&format!("{} more", TASKS - listed)), "{text}");
    assert!(text.contains(&format!("tasks   {TASKS} waiting\n")), "{text}");
    assert_eq!(person.data(&["status"])["needs"].as_array().unwrap().len(), TASKS);
}

#[tokio::test]
async fn status_only_groups_the_latest_failures_and_says_so() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let state = tempfile::tempdir().unwrap();
    let agent = open_session(&server, state.path()).await;

    let tasks = (0..900).map(|_| NewTask::titled("Charge"));
    agent.create_tasks(tasks.collect()).await.unwrap();
    let worker = agent.worker([]).concurrency(16).limit(900);
    worker
        .run(async |_| Err::<(), _>(Failure::fatal("declined")))
        .await
        .unwrap();
    agent.close().await.unwrap();

    let person = repository.on_redis(&server.url());
    let mut traffic = Traffic::record(&server);
    let text = person.run(&["status"]).expect_success();
    assert!(
        traffic
            .take()
            .iter()
            .filter(|command| command.contains(":task:"))
            .count()
            < 900
    );
    assert!(
        text.contains("Only the latest failures are grouped, which leaves out 400 older ones"),
        "{text}"
    );
    assert!(person.run(&["inbox"]).expect_success().contains("900 tasks"));
}
