//! How the worker has ended each run, for Python's logs and spans.

use std::sync::{Arc, Mutex};

use agentcoord::task::{Fate, Task};

use crate::runtime::lock;

/// A claim's token, its task's ID, the name of its outcome, and the reason for that.
pub(crate) type RecordedFate = (u64, String, &'static str, Option<String>);

/// The fates that Python has yet to report.
#[derive(Clone, Default)]
pub(crate) struct Fates(Arc<Mutex<Vec<RecordedFate>>>);

impl Fates {
    pub(crate) fn add(&self, task: &Task, fate: &Fate) {
        let (outcome, reason) = match fate {
            Fate::Completed => ("returned", None),
            Fate::Waiting(_) => ("waiting", None),
            Fate::Released(delay) if !delay.is_zero() => ("snoozed", None),
            Fate::Released(_) | Fate::Delegated => ("interrupted", None),
            Fate::Retried(reason, _) | Fate::Dead(reason) | Fate::Failed(reason) => ("failed", Some(reason.clone())),
            Fate::Lost { reason, .. } if fate.is_expired() => ("failed", Some(reason.clone())),
            Fate::Lost { reason, .. } => ("interrupted", Some(reason.clone())),
        };
        lock(&self.0).push((task.token().0, task.short_id().to_owned(), outcome, reason));
    }

    pub(crate) fn take(&self) -> Vec<RecordedFate> {
        std::mem::take(&mut lock(&self.0))
    }
}
