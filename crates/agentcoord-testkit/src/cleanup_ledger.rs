//! Follows an event log, and checks the promises about cleanup tasks after each event.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_core::op::decode;
use agentcoord_core::record::{Event, TaskRecord};
use agentcoord_core::table::Table;

/// A transaction with one of these verbs can retry a task that it has just found dead, which hides that ending.
const RETRYING_VERBS: [&str; 4] = ["task/redrive", "workflow/restart", "workflow/redo", "workflow/spawn"];

/// The tasks after the events that have been applied.
#[derive(Clone, Debug, Default)]
pub struct CleanupLedger {
    /// The stored tasks, by their short IDs.
    pub tasks: BTreeMap<String, TaskRecord>,
    /// How many cleanups have been created.
    pub created: usize,
    /// How many times a task has been retried or rerun while it had to wait for one.
    pub waited: usize,
    /// The full IDs of the tasks that a rerun has been merged into.
    pub merged: BTreeSet<String>,
    /// The full IDs of the tasks that have had a successor.
    pub succeeded: BTreeSet<String>,
    /// The full IDs of the tasks that have asked for cleanups.
    pub(crate) asking: BTreeSet<String>,
}

impl CleanupLedger {
    /// Applies the next event, and returns the cleanups that it has created.
    ///
    /// # Panics
    /// If an ending has no cleanup or several, or if a task is claimed or deleted before its cleanups have finished.
    pub fn apply(&mut self, event: &Event) -> Vec<String> {
        let mut changes = Vec::new();
        for image in event.images.iter().filter(|image| image.table == Table::Task) {
            let before = if image.record.is_empty() {
                self.tasks.remove(&image.key)
            } else {
                let task: TaskRecord = decode(&image.record, &image.key).expect("a task");
                self.asking.extend(task.cleanup.as_ref().map(|_| task.id.to_string()));
                if self
                    .tasks
                    .get(&image.key)
                    .is_some_and(|old| old.input_id != task.input_id)
                {
                    self.merged.insert(task.id.to_string());
                }
                self.succeeded
                    .extend(task.successor.as_ref().map(|_| task.id.to_string()));
                self.tasks.insert(image.key.clone(), task)
            };
            changes.push((image.key.as_str(), before));
        }

        let mut created = Vec::new();
        let mut cleaned_up = Vec::new();
        let mut ended = Vec::new();
        for (key, before) in &changes {
            let Some(task) = self.tasks.get(*key) else {
                assert!(!self.has_unfinished_cleanup(key), "task {key} was deleted too soon");
                continue;
            };

            let was_unfinished = before.as_ref().is_none_or(|before| !before.status.is_final());
            if was_unfinished && task.status.is_retriable() && task.cleanup.is_some() {
                ended.push(*key);
            }
            if let (None, Some(origin)) = (before, task.facts().cleanup_of()) {
                created.push((*key).to_owned());
                cleaned_up.push(origin);
            }

            if !task.status.is_final() && self.has_unfinished_cleanup(key) {
                assert!(task.waits_for.is_some(), "task {key} isn't waiting for its cleanup");
                self.waited += usize::from(!was_unfinished);
            }
        }

        if RETRYING_VERBS.contains(&event.verb.as_str()) {
            cleaned_up.retain(|key| self.tasks[*key].status.is_final());
        }
        cleaned_up.sort_unstable();
        ended.sort_unstable();
        assert_eq!(cleaned_up, ended, "each ending needs one cleanup, in {}", event.verb);

        self.created += created.len();
        created
    }

    fn has_unfinished_cleanup(&self, key: &str) -> bool {
        let mut tasks = self.tasks.values();
        tasks.any(|task| task.facts().cleanup_of() == Some(key) && !task.status.is_final())
    }
}
