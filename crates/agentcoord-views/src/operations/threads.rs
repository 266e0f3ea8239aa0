//! Threads for blocking calls that may never return.

use anyhow::Context as _;

/// Starts a thread that's never joined.
pub fn start_thread(name: &str, run: impl FnOnce() + Send + 'static) -> anyhow::Result<()> {
    std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(run)
        .map(drop)
        .context("could not start a thread")
}
