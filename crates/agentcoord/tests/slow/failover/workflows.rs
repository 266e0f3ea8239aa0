//! A result has been paid for, so it's saved even if a shared Redis is full or down when it arrives.

use std::time::Duration;

use agentcoord::internal::is_out_of_memory;
use agentcoord::task::TaskStatus;
use agentcoord::{CoordinationClient, Error, Failure, Task};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use crate::support::log::Log;
use crate::support::show_task;
use crate::support::test_env::TestEnv;

async fn claim_new_task(client: &CoordinationClient) -> Task {
    client.create_task("report").await.unwrap();
    client.claim_task([]).await.unwrap().unwrap()
}

async fn read_saved_values(client: &CoordinationClient, task: &Task) -> Vec<String> {
    let store = client.store().await.unwrap();
    let steps = store.saved_steps(&task.detail().task.id).await.unwrap();
    steps.into_iter().filter_map(|step| step.value).collect()
}

#[tokio::test]
async fn step_is_saved_while_redis_is_full() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let coord = env.session("writer").detection(TEST_TIMEOUT).await.unwrap();
    let task = claim_new_task(&coord).await;

    drop(server.command(&["CONFIG", "SET", "maxmemory", "1"]));
    let refused = coord.create_task("one too many").await.unwrap_err();
    assert!(is_out_of_memory(&refused), "{refused:?}");

    let step = task.step("draft", async || Ok::<_, Failure>(7));
    assert_eq!(wait::for_future("the step", step).await.unwrap(), 7);
    assert_eq!(read_saved_values(&coord, &task).await, ["7"]);
}

#[tokio::test]
async fn saving_a_step_waits_out_an_outage() {
    let mut server = RedisServer::start_with("redis-server", &["--appendonly", "yes", "--appendfsync", "always"]);
    let env = TestEnv::shared_at(&server.url());
    let mut log = Log::open();
    let impatient = env.session("writer").patience(Duration::from_millis(300));
    let coord = impatient.detection(TEST_TIMEOUT).ttl(TEST_TIMEOUT).await.unwrap();
    let task = claim_new_task(&coord).await;

    let (send_server, killed_server) = tokio::sync::oneshot::channel();
    let step = task.step("draft", move || async move {
        server.kill9();
        assert!(send_server.send(server).is_ok());
        Ok::<_, Failure>(7)
    });
    let outage = async {
        let mut server = killed_server.await.unwrap();
        log.wait_for_line("still waiting").await;

        // An ordinary call gives up, even though it started later.
        let refused = coord.create_task("meanwhile").await;
        assert!(
            matches!(refused, Err(Error::Unavailable { .. } | Error::OutcomeUnknown { .. })),
            "{refused:?}"
        );
        server.restart();
        server
    };

    let (result, _server) = wait::for_future("the step", async { tokio::join!(step, outage) }).await;
    assert_eq!(result.unwrap(), 7);
    assert_eq!(read_saved_values(&coord, &task).await, ["7"]);
}

#[tokio::test]
async fn ending_a_claim_waits_out_an_outage() {
    let mut server = RedisServer::start_with("redis-server", &["--appendonly", "yes", "--appendfsync", "always"]);
    let env = TestEnv::shared_at(&server.url());
    let mut log = Log::open();
    let impatient = env.session("writer").patience(Duration::from_millis(300));
    let coord = impatient.detection(TEST_TIMEOUT).ttl(TEST_TIMEOUT).await.unwrap();
    let (done, hopeless) = (claim_new_task(&coord).await, claim_new_task(&coord).await);

    server.kill9();
    let outage = async {
        log.wait_for_line("still waiting").await;
        // An ordinary call gives up, even though it started later.
        coord.create_task("meanwhile").await.unwrap_err();
        server.restart();
    };
    let ending = async { tokio::join!(done.complete(7), hopeless.fail(Failure::fatal("no")), outage) };

    let (completed, failed, ()) = wait::for_future("the outcomes", ending).await;
    completed.unwrap();
    assert_eq!(failed.unwrap(), TaskStatus::Failed);
    assert_eq!(show_task(&coord, done.id()).await.task.status, TaskStatus::Completed);
}
