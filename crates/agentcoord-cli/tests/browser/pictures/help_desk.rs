//! The service in the picture of the overview.

use std::future::pending;
use std::path::Path;
use std::sync::Arc;

use agentcoord::backend::BackendChoice;
use agentcoord::prelude::*;
use tokio::task::JoinSet;

const REPLY: Definition<u32, ()> = Definition::new("reply");
const REFUND: Definition<u32, ()> = Definition::new("refund");
const EMAIL: Definition<u32, ()> = Definition::new("email");

/// The replies to any later tickets never finish, so the workers stay busy for the picture.
const ANSWERED_TICKETS: u32 = 184;

async fn reply(_: Arc<Task>, ticket: u32) -> Result<(), Failure> {
    if ticket >= ANSWERED_TICKETS {
        pending::<()>().await;
    }
    Ok(())
}

async fn refund(task: Arc<Task>, order: u32) -> Result<(), Failure> {
    task.approval("review", format!("Refund $240 for order {order}"))
        .await?;
    Ok(())
}

async fn email(task: Arc<Task>, _: u32) -> Result<(), Failure> {
    let send = async || Err::<(), _>(std::io::Error::other("the mail server is unavailable"));
    Ok(task.step("send", send).await?)
}

async fn connect(root: &Path, name: &str) -> CoordinationClient {
    let session = CoordinationClient::session(name).isolated().dir(root);
    session.backend(BackendChoice::Sqlite).await.unwrap()
}

/// Queues the tasks and starts two workers, which stop when the result is dropped.
pub(super) async fn start(root: &Path) -> JoinSet<()> {
    let web = connect(root, "web").await;
    web.create_task(REFUND.task(4100).unwrap()).await.unwrap();
    for ticket in 0..3 {
        web.create_task(EMAIL.task(ticket).unwrap().max_attempts(1))
            .await
            .unwrap();
    }
    for ticket in 0..ANSWERED_TICKETS + 20 {
        web.create_task(REPLY.task(ticket).unwrap()).await.unwrap();
    }
    web.close().await.unwrap();

    let mut workers = JoinSet::new();
    for name in ["worker-1", "worker-2"] {
        let coord = connect(root, name).await;
        let routes = Routes::new()
            .route(REPLY, reply)
            .route(REFUND, refund)
            .route(EMAIL, email);
        workers.spawn(async move {
            coord.worker([]).concurrency(4).run_routes(routes).await.unwrap();
        });
    }
    workers
}
