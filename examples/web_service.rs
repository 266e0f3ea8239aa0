//! An axum service that takes orders, and ships each one once a person has approved it. If you kill it, its orders
//! continue where they left off when it restarts. Besides Tokio and serde, it needs anyhow and axum.
//!
//! ```sh
//! curl localhost:3000/orders --json '{"number": 7, "items": {"tea": 2, "mug": 1}}'   # returns an ID
//! curl localhost:3000/orders/ID/review --json '{"by": "ada"}'                       # or add an "objection"
//! curl localhost:3000/orders/ID
//! ```
#![allow(clippy::print_stdout)]

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use agentcoord::Error;
use agentcoord::approval::Ballot;
use agentcoord::prelude::*;
use agentcoord::session::ReopeningClient;
use agentcoord::workflow::WaitCause;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use tokio::signal;

#[derive(Serialize, Deserialize)]
struct Order {
    number: u64,
    items: HashMap<String, u32>,
}

#[derive(Deserialize)]
struct Review {
    by: String,
    objection: Option<String>,
}

#[tokio::main]
pub(crate) async fn main() -> anyhow::Result<()> {
    let coord = ReopeningClient::new(CoordinationClient::session("shop").await?);
    let app = Router::new()
        .route("/orders", post(place_order))
        .route("/orders/{id}", get(show_order))
        .route("/orders/{id}/review", post(review_order))
        .with_state(coord.clone());

    let port = std::env::var("PORT").map_or(Ok(3000), |port| port.parse())?;
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", port)).await?;
    let address = listener.local_addr()?;
    let server = axum::serve(listener, app).with_graceful_shutdown(shutdown_signal()?);
    let worker = coord.worker("orders").concurrency(8).until(shutdown_signal()?);
    let worker = worker.run(fulfill);
    println!("Listening on {address}");

    // Close the session last, because requests and handlers need it to finish.
    tokio::try_join!(async { anyhow::Ok(server.await?) }, async { Ok(worker.await?) })?;
    Ok(coord.close().await?)
}

/// Runs again from the top after the approval or a crash, and skips the steps that it has saved.
async fn fulfill(task: Arc<Task>) -> Result<String, Failure> {
    let order: Order = task.payload().map_err(Failure::fatal)?;
    task.step("reserve", || call_warehouse("reserve", order.number)).await?;

    let action = match task.approval("review", "Ship the order").payload(&order).await {
        Ok(_) => "ship",
        Err(WorkflowError::Denied { .. }) => "restock",
        Err(error) => return Err(error.into()),
    };
    Ok(task.step(action, || call_warehouse(action, order.number)).await?)
}

/// Call your own system here. A step that a crash cuts short runs again, so pass it an idempotency key.
async fn call_warehouse(action: &str, order: u64) -> std::io::Result<String> {
    println!("Warehouse: {action} order {order}");
    Ok(format!("{action}-{order}"))
}

/// The key makes it safe for a client to repeat the request.
async fn place_order(State(coord): State<ReopeningClient>, Json(order): Json<Order>) -> Reply<String> {
    let task = NewTask::titled(format!("Order {}", order.number)).tag("orders");
    let task = task.key(format!("order/{}", order.number)).payload(&order)?;
    Ok(Json(coord.current().create_task(task).await?.id().to_owned()))
}

async fn show_order(State(coord): State<ReopeningClient>, Path(id): Path<String>) -> Reply<TaskOutcome> {
    Ok(Json(coord.current().wait_task(id).timeout(Duration::ZERO).await?))
}

/// This trusts the name in the request. In a real service, take it from the person's login.
async fn review_order(
    State(coord): State<ReopeningClient>,
    Path(id): Path<String>,
    Json(review): Json<Review>,
) -> Reply<()> {
    let coord = coord.current();
    let task = coord.task(&id).await?.task;
    let Some(WaitCause::Approval(approval)) = task.facts().wait().map(|wait| wait.cause) else {
        return Err(ApiError(StatusCode::CONFLICT, "no review is pending".into()));
    };

    let request = coord.approval(approval).look().await?;
    let ballot = review.objection.map_or_else(Ballot::approve, Ballot::reject);
    coord.connection().vote(&review.by, &request, ballot).await?;
    Ok(Json(()))
}

type Reply<T> = Result<Json<T>, ApiError>;

struct ApiError(StatusCode, String);

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        let status = match error {
            Error::Invalid { .. } => StatusCode::BAD_REQUEST,
            Error::NotFound { .. } => StatusCode::NOT_FOUND,
            Error::Refused { .. } | Error::WrongState { .. } => StatusCode::CONFLICT,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self(status, error.to_string())
    }
}

impl axum::response::IntoResponse for ApiError {
    fn into_response(self) -> axum::response::Response {
        (self.0, self.1).into_response()
    }
}

/// Starts listening at once, and resolves on SIGTERM or Ctrl-C.
fn shutdown_signal() -> std::io::Result<impl Future<Output = ()>> {
    #[cfg(unix)]
    let mut terminate = signal::unix::signal(signal::unix::SignalKind::terminate())?;
    #[cfg(windows)]
    let mut terminate = signal::windows::ctrl_shutdown()?;

    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = signal::ctrl_c() => {}
        }
    })
}
