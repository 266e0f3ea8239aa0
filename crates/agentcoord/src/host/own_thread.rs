//! Runs a backend decision on a separate thread, where the caller's executor can't hold it up.

use agentcoord_core::{Error, Result, boxed};
use futures_util::future::LocalBoxFuture;
use tokio::sync::oneshot;

/// Runs a backend decision on its own thread and runtime. The decision may hold the mode lock across awaits, and an
/// agent that blocks its executor or stops polling a future mustn't hold up the whole host.
pub(crate) async fn run_on_own_thread<T, F>(work: impl FnOnce() -> F + Send + 'static) -> Result<T>
where
    T: Send + 'static,
    F: Future<Output = Result<T>> + 'static,
{
    let (done, outcome) = oneshot::channel();
    // The caller may have been dropped, but the decision still stands.
    run_job(Box::new(move || Box::pin(async move { drop(done.send(work().await)) }))).await?;
    outcome.await.unwrap_or_else(|_| Err(interrupted_error()))
}

/// Creates the future that a thread runs.
type Job = Box<dyn FnOnce() -> LocalBoxFuture<'static, ()> + Send>;

/// Runs a job on a new thread, and waits until that thread's runtime has shut down.
#[boxed]
async fn run_job(job: Job) -> Result<()> {
    let (done, finished) = oneshot::channel();
    let thread = std::thread::Builder::new()
        .name("agentcoord-select".into())
        .spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            drop(done.send(runtime.map(|runtime| runtime.block_on(job()))));
        });
    drop(thread.map_err(|error| Error::backend("could not start a thread to select the backend", error))?);

    let started = finished.await.map_err(|_| interrupted_error())?;
    started.map_err(|error| Error::backend("could not start a runtime to select the backend", error))
}

fn interrupted_error() -> Error {
    Error::unavailable("interrupted while selecting the backend")
}
