//! Ties the schedules that run in the background to the client that started them.

use std::collections::HashMap;

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// A client's schedules, by name. Each one stops when its sender is dropped.
#[derive(Default)]
pub(crate) struct RunningSchedules(Mutex<HashMap<String, oneshot::Sender<()>>>);

impl RunningSchedules {
    /// Stops any earlier schedule with this name, and returns the signal that stops the new one.
    pub(crate) fn add(&self, name: String) -> oneshot::Receiver<()> {
        let (sender, stopped) = oneshot::channel();
        self.0.lock().insert(name, sender);
        stopped
    }

    pub(super) fn stop_all(&self) {
        self.0.lock().clear();
    }
}
