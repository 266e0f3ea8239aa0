//! This process's Tokio runtime, and values that a forked process must not use.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

use agentcoord_system::fork::{PerProcess, has_closed_descriptors};
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use tokio::runtime::{Builder, Runtime};

use crate::error::{daemonized, forked};

/// Returns the runtime that all of this process's calls share. A forked child gets its own.
pub(crate) fn runtime() -> PyResult<&'static Runtime> {
    static RUNTIME: PerProcess<io::Result<Runtime>> = PerProcess::new();

    // All Tokio runtimes share one socket for signals. A new one would read from whatever has its number by now.
    if RUNTIME.get().is_none() && has_closed_descriptors() {
        return Err(Python::attach(daemonized));
    }

    let started = RUNTIME.get_or_init(|| {
        Builder::new_multi_thread()
            .worker_threads(2)
            .thread_name("agentcoord-io")
            .enable_all()
            .build()
    });
    started
        .as_ref()
        .map_err(|error| PyRuntimeError::new_err(format!("could not start agentcoord's threads: {error}")))
}

/// Locks a mutex, even if a thread has panicked while holding it.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns this process's ID without a system call, since a single step needs it about twenty times.
fn process_id() -> u32 {
    static ID: PerProcess<u32> = PerProcess::new();
    *ID.get_or_init(std::process::id)
}

/// A value that belongs to the process that created it.
///
/// A forked process neither uses nor drops its copy. Either could release what the parent holds, or wait for threads
/// that don't exist in the child.
#[derive(Debug)]
pub(crate) struct Owned<T> {
    process: u32,
    value: Option<T>,
}

impl<T> Owned<T> {
    pub(crate) fn new(value: T) -> Self {
        Self {
            process: process_id(),
            value: Some(value),
        }
    }

    /// Returns the value.
    ///
    /// # Errors
    /// Fails if this process was forked from the owner.
    pub(crate) fn get(&self, py: Python<'_>) -> PyResult<&T> {
        self.value
            .as_ref()
            .filter(|_| self.process == process_id())
            .ok_or_else(|| forked(py, self.process))
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        if self.process != process_id() {
            std::mem::forget(self.value.take());
        }
    }
}
