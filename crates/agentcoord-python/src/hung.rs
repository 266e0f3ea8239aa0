//! Finds the handlers that a timeout couldn't stop, in a process that `agentcoord worker` can replace.
//!
//! Python normally hears of one, and winds the process down. But the hung call may be holding the GIL.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use agentcoord_system::fork::PerProcess;
use agentcoord_system::signals::exit_immediately;
use agentcoord_system::supervisor::FROZEN_EXIT_CODE;
use pyo3::prelude::*;
use pyo3::types::PyList;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::closing::close_all;
use crate::interpreter::to_list;
use crate::runtime::lock;

/// How long Python gets to take a report.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the backend gets to take the other tasks back.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// The tasks with hung handlers that Python hasn't heard of. This only exists in a process that asks for them.
static UNREPORTED: PerProcess<Mutex<Vec<String>>> = PerProcess::new();

/// Returns the IDs of the tasks whose handlers have hung since the last call. The first call starts the watch, after
/// which the process exits if it stops calling this while a handler is hung.
#[pyfunction]
pub(crate) fn take_hung_tasks(py: Python<'_>) -> PyResult<Bound<'_, PyList>> {
    let tasks = std::mem::take(&mut *lock(UNREPORTED.get_or_init(Mutex::default)));
    to_list(py, &tasks)
}

/// Watches one run of a handler that has a timeout.
pub(crate) struct HangWatch {
    task: String,
    unreported: &'static Mutex<Vec<String>>,
    /// A run that Python hasn't started is only a victim of whatever holds the GIL.
    is_running: AtomicBool,
}

impl HangWatch {
    /// Returns `None` unless this process is being watched.
    pub(crate) fn new(task: &str) -> Option<Arc<Self>> {
        Some(Arc::new(Self {
            unreported: UNREPORTED.get()?,
            task: task.to_owned(),
            is_running: AtomicBool::new(false),
        }))
    }

    pub(crate) fn set_running(&self, is_running: bool) {
        self.is_running.store(is_running, Ordering::Relaxed);
    }

    pub(crate) fn report(&self) {
        lock(self.unreported).push(self.task.clone());
    }

    /// Reports the handler if it's still running at `deadline`. If Python doesn't respond, this ends the process.
    pub(crate) async fn enforce(self: Arc<Self>, deadline: Instant) {
        sleep_until(deadline).await;
        if !self.is_running.load(Ordering::Relaxed) {
            return;
        }

        self.report();
        sleep(RESPONSE_TIMEOUT).await;
        if lock(self.unreported).contains(&self.task) {
            // The workers release their tasks as the sessions close. If that takes too long, the sessions expire.
            timeout(RELEASE_TIMEOUT, close_all()).await.unwrap_or(());
            exit_immediately(FROZEN_EXIT_CODE);
        }
    }
}
