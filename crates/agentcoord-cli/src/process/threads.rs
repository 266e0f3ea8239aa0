//! The async runtime, and threads for blocking calls that may never return.

use agentcoord_views::error::CliError;
use agentcoord_views::operations::threads::start_thread;
use anyhow::Context as _;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;

/// Builds the single-threaded runtime that commands run on.
pub(crate) fn build_runtime() -> anyhow::Result<Runtime> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("could not start the async runtime")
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
