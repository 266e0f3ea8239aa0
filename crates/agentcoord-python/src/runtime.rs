//! The Tokio runtime of this process, and values that a forked process must not use.
//!
//! A forked process cannot use AgentCoord at all once its parent has. It inherits the memory of SQLite, but neither the
//! threads that would release SQLite's mutexes nor the file locks that SQLite believes it holds.

use std::sync::{PoisonError, RwLock};

use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use tokio::runtime::{Builder, Runtime};

use crate::error::forked;

/// The state of the process that first used AgentCoord; its forked children inherit it.
static FIRST: PyOnceLock<Process> = PyOnceLock::new();

/// What this process has for all its calls.
#[derive(Debug)]
pub(crate) struct Process {
    id: u32,
    pub(crate) runtime: Runtime,
    /// Whether the interpreter ends. Threads of the runtime read-lock it while they call Python, because Python ends a
    /// thread that is inside it after that, which crashes the process.
    pub(crate) ends: RwLock<bool>,
}

impl Process {
    /// Returns the state of this process.
    ///
    /// # Errors
    /// This process was forked from one that uses AgentCoord.
    pub(crate) fn current(py: Python<'_>) -> PyResult<&'static Self> {
        let process = FIRST.get_or_try_init(py, Self::start)?;
        if process.id == std::process::id() {
            Ok(process)
        } else {
            Err(forked(py, process.id))
        }
    }

    fn start() -> PyResult<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(2)
            .thread_name("agentcoord-io")
            .enable_all()
            .build()
            .map_err(|e| PyRuntimeError::new_err(format!("agentcoord cannot start its threads: {e}")))?;
        Ok(Self {
            id: std::process::id(),
            runtime,
            ends: RwLock::new(false),
        })
    }
}

/// Waits until no thread of the runtime is inside Python, and lets none in any more. Python calls it when it ends.
#[pyfunction]
pub(crate) fn end(py: Python<'_>) {
    if let Some(process) = FIRST.get(py).filter(|process| process.id == std::process::id()) {
        py.detach(|| *process.ends.write().unwrap_or_else(PoisonError::into_inner) = true);
    }
}

/// A value that belongs to the process that created it.
///
/// A forked process neither uses nor drops its copy, because both could wait for threads that it does not have.
#[derive(Debug)]
pub(crate) struct Owned<T> {
    process: u32,
    value: Option<T>,
}

impl<T> Owned<T> {
    pub(crate) fn new(value: T) -> Self {
        Self {
            process: std::process::id(),
            value: Some(value),
        }
    }

    /// Returns the value.
    ///
    /// # Errors
    /// This process was forked from the owner.
    pub(crate) fn get(&self, py: Python<'_>) -> PyResult<&T> {
        self.value
            .as_ref()
            .filter(|_| self.process == std::process::id())
            .ok_or_else(|| forked(py, self.process))
    }

    /// Takes the value out; none in another process.
    pub(crate) fn into_inner(mut self) -> Option<T> {
        if self.process == std::process::id() {
            self.value.take()
        } else {
            None
        }
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        if self.process != std::process::id() {
            std::mem::forget(self.value.take());
        }
    }
}
