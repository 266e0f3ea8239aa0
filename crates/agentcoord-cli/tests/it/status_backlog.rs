//! `status` counts a long backlog of approvals without reading it.

use agentcoord::{BackendChoice, CoordinationClient, NewTask};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::Traffic;

use crate::terminal::Repository;

const TASKS: usize = 450;

#[tokio::test]
async fn status_only_reads_every_approval_for_json() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let state = tempfile::tempdir().unwrap();
    let session = CoordinationClient::session("worker")
        .dir(state.path())
        .state_dir(state.path().join("state"));
    let session = session.backend(BackendChoice::Redis).namespace("shared");
    let agent = session.redis_url(server.url()).await.unwrap();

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
