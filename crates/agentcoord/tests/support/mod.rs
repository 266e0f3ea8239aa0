//! Helpers that several test modules share, in `it` and in `slow`.

pub(crate) mod log;
pub(crate) mod streams;
pub(crate) mod task_waits;
pub(crate) mod test_env;

use std::sync::Arc;
use std::time::Duration;

use agentcoord::core::ids::IdPrefix;
use agentcoord::core::task::{Task, TaskDetail};
use agentcoord::task::Definition;
use agentcoord::testing::{TempWorkspace, TestDriver, WorkflowTest};
use agentcoord::worker::Routes;
use agentcoord::{CoordinationClient, Failure, NewTask};
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::IgnoredAny;

/// Runs each test on SQLite and on a private Redis.
macro_rules! on_both_backends {
    ($($name:ident),+ $(,)?) => {
        mod sqlite {
            $(#[tokio::test] async fn $name() { super::$name(&super::TestEnv::sqlite()).await; })+
        }
        mod redis {
            $(#[tokio::test] async fn $name() { super::$name(&super::TestEnv::redis()).await; })+
        }
    };
}

/// The tag that [`start_workflow`] serves.
pub(crate) const WORKFLOW: &str = "workflow";

/// A lease that only runs out if a test [skips past it](skip_backend_time).
pub(crate) const SKIPPED_LEASE: Duration = Duration::from_secs(600);

/// A session TTL that outlasts any test, even one that skips time.
pub(crate) const ENDLESS_TTL: Duration = Duration::from_secs(86_400);

/// Lets a worker run an `async move` closure, by cloning it for each task.
pub(crate) fn cloning<H, F, T, E>(
    handler: H,
) -> impl Fn(Arc<agentcoord::Task>) -> BoxFuture<'static, Result<T, Failure>>
where
    H: FnOnce(Arc<agentcoord::Task>) -> F + Clone,
    F: Future<Output = Result<T, E>> + Send + 'static,
    T: 'static,
    E: Into<Failure> + 'static,
{
    move |task| handler.clone()(task).map(|result| result.map_err(Into::into)).boxed()
}

/// Runs a handler on a new task in a temporary workspace, up to its first wait.
pub(crate) async fn start_workflow<H, F, T, E>(task: impl Into<NewTask>, handler: H) -> WorkflowTest
where
    H: FnOnce(Arc<agentcoord::Task>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Result<T, E>> + Send + 'static,
    T: Serialize + 'static,
    E: Into<Failure> + 'static,
{
    let routes = Routes::new().route(Definition::new(WORKFLOW), move |task, _: IgnoredAny| handler(task));
    let workspace = TempWorkspace::new().unwrap();
    workspace.run_routes(task.into().tag(WORKFLOW), routes).await.unwrap()
}

/// Reads a task straight from the backend.
pub(crate) async fn find_task(client: &CoordinationClient, key: &str) -> Task {
    let id = IdPrefix::parse("id", key).unwrap();
    client.store().await.unwrap().tasks().find(&id).await.unwrap()
}

/// Reads a task and its details straight from the backend.
pub(crate) async fn show_task(client: &CoordinationClient, key: &str) -> TaskDetail {
    let id = IdPrefix::parse("id", key).unwrap();
    client.store().await.unwrap().tasks().show(&id).await.unwrap()
}

/// Waits until some session is waiting for a task to claim.
pub(crate) async fn wait_for_claimant(client: &CoordinationClient) {
    let deadline = wait::Deadline::new("a waiting claim");
    while client.store().await.unwrap().now().await.unwrap().0.task_waiters == 0 {
        deadline.pause("no waiters").await;
    }
}

/// Awaits `work` with Tokio's clock stopped, so that a periodic check can't make up for a missing wake-up.
pub(crate) async fn without_timers<T>(work: impl Future<Output = T>) -> T {
    // While a blocking task is running, a paused clock doesn't jump ahead to the next timer.
    let (_running, finished) = std::sync::mpsc::channel::<()>();
    let watchdog = tokio::task::spawn_blocking(move || finished.recv_timeout(TEST_TIMEOUT));

    tokio::time::pause();
    let output = tokio::select! {
        output = work => output,
        _ = watchdog => panic!("no wake-up arrived"),
    };
    tokio::time::resume();
    output
}

/// Moves the backend's clock ahead, which expires leases. `client` needs an [`ENDLESS_TTL`].
pub(crate) async fn skip_backend_time(client: &CoordinationClient, duration: Duration) {
    TestDriver::new(client.clone()).skip_time(duration).await.unwrap();
}

/// Moves Tokio's clock ahead, which fires this runtime's timers. The backend's clock doesn't change.
pub(crate) fn advance_timers(duration: Duration) {
    tokio::time::pause();
    // The clock moves in the first poll, and all that's left is a yield, during which it mustn't stay paused.
    tokio::time::advance(duration).now_or_never();
    tokio::time::resume();
}
