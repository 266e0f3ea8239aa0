//! This process's Tokio runtime, and values that a forked process must not use.
//!
//! Once a process has used AgentCoord, its forks can't use it at all. They inherit SQLite's memory, but not the threads
//! that would release its mutexes, or the file locks that it believes it holds.

use std::sync::{PoisonError, RwLock};

use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use tokio::runtime::{Builder, Runtime};

use crate::error::forked;

/// The state of the process that first used AgentCoord; its forked children inherit it.
static FIRST: PyOnceLock<Process> = PyOnceLock::new();

/// The state that all of this process's calls share.
#[derive(Debug)]
pub(crate) struct Process {
    id: u32,
    pub(crate) runtime: Runtime,
    /// Whether the interpreter is shutting down. Runtime threads hold a read lock on this while they call into Python,
    /// because Python kills any thread that's still inside it after shutdown, which crashes the process.
    pub(crate) ends: RwLock<bool>,
}

impl Process {
    /// Returns the state of this process.
    ///
    /// # Errors
    /// Fails if this process was forked from one that uses AgentCoord.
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
            .map_err(|e| PyRuntimeError::new_err(format!("could not start agentcoord's threads: {e}")))?;
        Ok(Self {
            id: std::process::id(),
            runtime,
            ends: RwLock::new(false),
        })
    }
}

/// Waits for all runtime threads to leave Python, and keeps them out from then on. Python calls this at exit.
#[pyfunction]
pub(crate) fn end(py: Python<'_>) {
    if let Some(process) = FIRST.get(py).filter(|process| process.id == std::process::id()) {
        py.detach(|| *process.ends.write().unwrap_or_else(PoisonError::into_inner) = true);
    }
}

/// A value that belongs to the process that created it.
///
/// A forked process neither uses nor drops its copy, because either could wait for threads that don't exist there.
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
    /// Fails if this process was forked from the owner.
    pub(crate) fn get(&self, py: Python<'_>) -> PyResult<&T> {
        self.value
            .as_ref()
            .filter(|_| self.process == std::process::id())
            .ok_or_else(|| forked(py, self.process))
    }

    /// Takes the value out, or returns `None` in any other process.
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
