//! A guard for a worker's claim on a task.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::task::Task;

/// A claim that's released on drop, unless its result has been recorded.
pub(super) struct ClaimGuard {
    pub(super) task: Arc<Task>,
    is_settled: AtomicBool,
}

impl ClaimGuard {
    pub(super) fn new(task: Task) -> Self {
        Self {
            task: Arc::new(task),
            is_settled: AtomicBool::new(false),
        }
    }

    pub(super) fn settle(&self) {
        self.is_settled.store(true, Ordering::Relaxed);
    }
}

impl Drop for ClaimGuard {
    fn drop(&mut self) {
        if !*self.is_settled.get_mut() {
            self.task.release_later();
        }
    }
}
