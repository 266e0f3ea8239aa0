//! A definition's timeout leaves out the backend's outages.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::prelude::*;
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use tokio::sync::Barrier;

use crate::support::test_env::TestEnv;

const TIMEOUT: Duration = Duration::from_secs(3);
const ORDER: Definition<bool> = Definition::new("order").timeout(TIMEOUT).max_attempts(1);

async fn only_the_hung_task_times_out(begin_outage: fn(&FaultProxy)) {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let env = TestEnv::shared_at(&proxy.url());
    let coord = env.session("worker").await.unwrap();
    let healthy = coord.create_task(ORDER.task(false).unwrap()).await.unwrap();
    let hung = coord.create_task(ORDER.task(true).unwrap()).await.unwrap();

    let barrier = Arc::new(Barrier::new(3));
    let routes = Routes::with_state(Arc::clone(&barrier)).route(ORDER, async |task, hangs, barrier: Arc<Barrier>| {
        let charge = async || {
            // The outage begins between these two.
            barrier.wait().await;
            barrier.wait().await;
            anyhow::Ok(())
        };
        task.step("charge", charge).await?;
        if hangs {
            std::future::pending::<()>().await;
        }
        anyhow::Ok(())
    });
    let worker = coord.worker([]).concurrency(2).until_empty().run_routes(routes);

    let outage = async {
        barrier.wait().await;
        begin_outage(&proxy);
        barrier.wait().await;
        tokio::time::sleep(TIMEOUT + Duration::from_secs(1)).await;
        proxy.heal();
    };
    let (summary, ()) = wait::for_future("the tasks", async { tokio::join!(worker, outage) }).await;
    summary.unwrap();

    assert_eq!(coord.task(healthy.id()).await.unwrap().task.error, None);
    let error = coord.task(hung.id()).await.unwrap().task.record.error;
    assert_eq!(error.as_deref(), Some("timed out after 3s"));
}

#[tokio::test]
async fn a_server_that_is_down_times_out_no_healthy_task() {
    only_the_hung_task_times_out(FaultProxy::refuse).await;
}

#[tokio::test]
async fn a_server_that_hangs_times_out_no_healthy_task() {
    only_the_hung_task_times_out(FaultProxy::half_open).await;
}
