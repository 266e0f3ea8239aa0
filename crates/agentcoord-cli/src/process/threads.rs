//! The async runtime, and threads for blocking calls that may never return.

use tokio::runtime::Runtime;
use tokio::sync::oneshot;

use crate::error::CliError;

/// Builds the single-threaded runtime that commands run on.
pub(crate) fn build_runtime() -> Result<Runtime, CliError> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|cause| CliError::internal("could not start the async runtime", cause))
}

/// Starts a thread that's never joined.
pub(crate) fn start_thread(name: &str, run: impl FnOnce() + Send + 'static) -> Result<(), CliError> {
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(run)
        .map(drop)
        .map_err(|cause| CliError::internal("could not start a thread", cause))
}

/// Calls `wait` in a new thread, and returns a future that resolves if it returns true.
///
/// The thread may outlive the future. That's why this isn't a blocking task, which the runtime would wait for when it
/// shuts down.
pub(crate) fn wait_in_thread(
    name: &str,
    wait: impl FnOnce() -> bool + Send + 'static,
) -> Result<impl Future<Output = ()>, CliError> {
    let (sender, receiver) = oneshot::channel();

    start_thread(name, move || {
        if wait() {
            // This only fails if the future has been dropped.
            sender.send(()).unwrap_or_default();
        }
    })?;

    Ok(async move {
        // An error means that `wait` has returned false or panicked.
        if receiver.await.is_err() {
            std::future::pending::<()>().await;
        }
    })
}
