//! Runs a backend decision on a separate thread, where the caller's executor can't hold it up.

use agentcoord_core::{Error, Result, boxed};
use futures_util::future::LocalBoxFuture;
use tokio::sync::oneshot;

/// Creates the future that a thread runs. That future needn't be `Send`, because it's created on the thread itself.
///
/// It's a trait object, so that the code that starts the thread isn't compiled again for every caller.
type Job = Box<dyn FnOnce() -> LocalBoxFuture<'static, ()> + Send>;

/// Runs a backend decision on its own thread and runtime, and returns its outcome.
///
/// The decision may hold the mode lock across awaits. If it ran on the caller's executor, an agent that blocked that
/// executor or stopped polling the future would hold up every process on the host.
///
/// # Cancel safety
/// Once the thread has started, the decision runs to completion even if this future is dropped.
pub(crate) async fn run_on_own_thread<T, F>(work: impl FnOnce() -> F + Send + 'static) -> Result<T>
where
    T: Send + 'static,
    F: Future<Output = Result<T>> + 'static,
{
    // A `Job` can't return a `T`, so the outcome comes back through a channel.
    let (outcome_sender, outcome_receiver) = oneshot::channel();
    let job: Job = Box::new(move || {
        Box::pin(async move {
            let outcome = work().await;
            // Sending only fails if the caller is gone, and the decision stands regardless.
            drop(outcome_sender.send(outcome));
        })
    });

    run_job(job).await?;
    outcome_receiver.await.map_err(|_| interrupted_error())?
}

/// Runs a job on a new thread, and waits until that thread's runtime has shut down.
#[boxed]
async fn run_job(job: Job) -> Result<()> {
    let (finished_sender, finished_receiver) = oneshot::channel();
    let run_and_report = move || {
        let outcome = block_on_new_runtime(job);
        // Sending only fails if the caller is gone.
        drop(finished_sender.send(outcome));
    };

    // The thread is detached, because joining it would block the caller's executor.
    std::thread::Builder::new()
        .name("agentcoord-select".into())
        .spawn(run_and_report)
        .map_err(|error| Error::backend("could not start a thread to select the backend", error))?;

    // If the job panics, the channel closes without a message.
    finished_receiver.await.map_err(|_| interrupted_error())?
}

/// Runs a job to completion on the current thread, in a runtime that's shut down before this returns.
fn block_on_new_runtime(job: Job) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Error::backend("could not start a runtime to select the backend", error))?;

    runtime.block_on(job());
    Ok(())
}

fn interrupted_error() -> Error {
    Error::unavailable("interrupted while selecting the backend")
}
