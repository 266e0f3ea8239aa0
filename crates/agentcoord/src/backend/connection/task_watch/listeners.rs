//! Passes each change to a task on to those who are watching it.

use std::collections::HashMap;

use agentcoord_core::ids::Csn;
use agentcoord_core::op::Verb;
use agentcoord_core::record::{Event, Image};
use agentcoord_core::table::Table;
use agentcoord_core::task::ProgressTask;
use tokio::sync::mpsc::Sender;

/// A task's record, as an event has left it.
#[derive(Clone, Debug)]
pub(crate) struct TaskChange {
    pub(crate) csn: Csn,
    /// Whether the event is a progress report.
    pub(crate) is_report: bool,
    pub(crate) image: Image,
}

impl TaskChange {
    /// Lists the changes to tasks in an event.
    pub(crate) fn list(event: Event) -> impl Iterator<Item = Self> {
        let csn = event.csn;
        let is_report = event.verb == ProgressTask::NAME;
        let images = event.images.into_iter().filter(|image| image.table == Table::Task);
        images.map(move |image| Self { csn, is_report, image })
    }
}

/// What a listener hears about its task.
#[derive(Clone, Debug)]
pub(crate) enum Notice {
    Changed(TaskChange),
    /// The listener has missed some changes, which may still be in the log. It gets nothing more, and has to start
    /// listening again.
    Behind,
    /// Some events are missing from the log.
    Gap,
}

/// The listeners, by their task's short ID. Dropping one tells it that it's [behind](Notice::Behind).
#[derive(Default)]
pub(super) struct Listeners(HashMap<String, Vec<Sender<Notice>>>);

impl Listeners {
    pub(super) fn add(&mut self, key: String, listener: Sender<Notice>) {
        self.0.entry(key).or_default().push(listener);
    }

    pub(super) fn remove_closed(&mut self, key: &str) {
        self.retain(key, |listener| !listener.is_closed());
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Passes a change on. A listener whose queue is full is dropped, so it can't hold up the others.
    pub(super) fn announce(&mut self, change: &TaskChange) {
        self.retain(&change.image.key, |listener| {
            listener.try_send(Notice::Changed(change.clone())).is_ok()
        });
    }

    pub(super) fn announce_gap(&mut self) {
        self.0.retain(|_, listeners| {
            listeners.retain(|listener| listener.try_send(Notice::Gap).is_ok());
            !listeners.is_empty()
        });
    }

    fn retain(&mut self, key: &str, keep: impl FnMut(&Sender<Notice>) -> bool) {
        let Some(listeners) = self.0.get_mut(key) else { return };
        listeners.retain(keep);
        if listeners.is_empty() {
            self.0.remove(key);
        }
    }
}
