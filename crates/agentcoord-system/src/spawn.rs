//! Starts Tokio tasks without compiling Tokio's machinery again for each one.
//!
//! `tokio::spawn` is instantiated for every type of future, and once more for each kind of scheduler. These functions
//! box their work, so that all of their callers share one instance.

use std::any::Any;
use std::pin::Pin;

use tokio::runtime::Handle;
use tokio::task::{JoinError, JoinHandle};

/// Like `tokio::spawn`.
pub fn spawn(work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    spawn_on(&Handle::current(), work)
}

/// Like `Handle::spawn`.
pub fn spawn_on(runtime: &Handle, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    spawn_boxed(runtime, Box::pin(work))
}

#[inline(never)]
fn spawn_boxed(runtime: &Handle, work: Pin<Box<dyn Future<Output = ()> + Send>>) -> JoinHandle<()> {
    runtime.spawn(work)
}

/// Runs `work` on one of Tokio's blocking threads, and waits for it.
///
/// # Errors
/// If `work` panics, or the runtime shuts down before it starts.
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    let output = spawn_blocking_boxed(Box::new(|| Box::new(work()))).await?;
    Ok(*output.downcast().expect("the output has the type that `work` returns"))
}

#[inline(never)]
fn spawn_blocking_boxed(work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>) -> JoinHandle<Box<dyn Any + Send>> {
    tokio::task::spawn_blocking(work)
}
