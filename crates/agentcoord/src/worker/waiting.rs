//! The tasks that a worker has left waiting. A worker that stops by itself stays until they've finished.

use std::collections::BTreeSet;
use std::time::Duration;

use agentcoord_core::{Error, Result, boxed};
use parking_lot::Mutex;

use crate::backend::connection::Connection;
use crate::task::Fate;

/// How long the worker is idle before it says why it's still there.
const NOTICE_DELAY: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct WaitingTasks(Mutex<BTreeSet<String>>);

impl WaitingTasks {
    pub(super) fn record(&self, task: &str, fate: &Fate) {
        match fate {
            Fate::Waiting(_) => drop(self.0.lock().insert(task.to_owned())),
            Fate::Completed | Fate::Failed(_) | Fate::Dead(_) => drop(self.0.lock().remove(task)),
            _ => {}
        }
    }

    /// Waits until all of them have finished, in this worker or elsewhere.
    ///
    /// This starts over whenever the worker has run a task, so it only looks at one task at a time.
    #[boxed]
    pub(super) async fn finished(&self, connection: &Connection) -> Result<()> {
        while let Some(task) = self.first() {
            let notice = async {
                tokio::time::sleep(NOTICE_DELAY).await;
                match self.0.lock().len() {
                    ..=1 => tracing::warn!("task {task} is waiting, so the worker won't exit yet"),
                    count => tracing::warn!("the worker won't exit yet: {count} tasks are waiting, such as {task}"),
                }
                std::future::pending().await
            };
            let outcome = tokio::select! {
                outcome = connection.wait_task(&task) => outcome,
                never = notice => never,
            };

            match outcome {
                // It has been pruned.
                Ok(_) | Err(Error::NotFound { .. }) => self.0.lock().remove(&task),
                Err(error) => return Err(error),
            };
        }
        Ok(())
    }

    fn first(&self) -> Option<String> {
        self.0.lock().first().cloned()
    }
}
