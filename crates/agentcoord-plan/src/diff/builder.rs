//! Turns a schedule into changes, and into notes about whatever the queue can't express.

use std::collections::BTreeMap;

use agentcoord::backend::Store;
use agentcoord::core::ids::Id;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::table::Keyed;
use agentcoord::core::task::facts::import::SUSPENDED_MARK;
use agentcoord::core::task::{CancelTask, NewTask, RedriveTask, SettleTask, TaskReason};

use super::changes::{Diff, Edit, ExistingTask, PlannedTask};
use super::keys::reconcile_keys;
use super::schedule::{Decision, Schedule};
use crate::error::PlanError;
use crate::generated_key::set_generated_key;
use crate::invalid_entries::MAX_LISTED_PROBLEMS;
use crate::item::{Item, ItemState};
use crate::matching::derive_checkpoint_id;
use crate::progress::Progress;
use crate::reporter::Reporter;
use crate::validation::seal_and_validate;
use crate::warning::{Mismatch, SkipReason, Warning, excerpt};

/// Collects the changes for a plan or a list of issues.
pub(super) struct DiffBuilder<'a> {
    file: &'a str,
    items: &'a [Item],
    schedule: &'a Schedule,
    diff: Diff,
    /// Why items can't become tasks.
    problems: Vec<String>,
    mismatches: BTreeMap<Mismatch, Vec<String>>,
}

impl<'a> DiffBuilder<'a> {
    pub(super) fn new(file: &'a str, items: &'a [Item], schedule: &'a Schedule) -> Self {
        Self {
            file,
            items,
            schedule,
            diff: Diff::default(),
            problems: Vec::new(),
            mismatches: BTreeMap::new(),
        }
    }

    /// Returns the edits that carry out the decision on an existing task.
    pub(super) fn follow_decision(&mut self, index: usize, task: &Keyed<TaskRecord>) -> Vec<Edit> {
        let state = self.items[index].state;
        let is_queued = Progress::from_record(task) == Progress::Queued;
        let name = format!("{} ({})", task.title, task.key);
        let key = task.key.clone();

        match self.schedule.decisions[index] {
            Decision::Keep | Decision::Create | Decision::Postpone(_) => Vec::new(),
            Decision::KeepUnordered(other) => {
                self.record(Mismatch::NewDependencies, format!("{name}: {}", self.name_item(other)));
                Vec::new()
            }
            Decision::KeepBlocked => {
                self.record(Mismatch::RemovedDependencies, name);
                Vec::new()
            }
            Decision::KeepAbandoned => {
                self.record(Mismatch::ClosedButAbandoned, name);
                Vec::new()
            }
            Decision::Suspend(other) => {
                let reason = match other {
                    Some(other) => format!("waits for {}", self.name_item(other)),
                    None => state.name().to_owned(),
                };
                if state == ItemState::Deleted {
                    self.record(Mismatch::Removed, name);
                } else {
                    self.record(Mismatch::Suspended, format!("{name}, {reason}"));
                }

                let reason = Some(format!("{reason} in {} {SUSPENDED_MARK}", excerpt(self.file)));
                let cancel = CancelTask {
                    key,
                    reason,
                    task_reason: TaskReason::Suspended,
                };
                Vec::from_iter(is_queued.then_some(Edit::Cancel(cancel)))
            }
            Decision::Resume => vec![Edit::Requeue(RedriveTask::new(key))],
            Decision::Complete => {
                if state != ItemState::Done {
                    self.record(Mismatch::CancelledButAwaited, name);
                }

                // Only a task in the queue can be completed.
                let requeue = (!is_queued).then(|| Edit::Requeue(RedriveTask::new(key.clone())));
                let note = Some(format!("{} in {}", state.name(), self.file));
                requeue
                    .into_iter()
                    .chain([Edit::Complete(SettleTask { key, note })])
                    .collect::<Vec<_>>()
            }
        }
    }

    pub(super) fn add_existing(&mut self, task: &Keyed<TaskRecord>, new_title: &str, edits: Vec<Edit>) {
        self.diff.existing.push(ExistingTask {
            short_id: task.key.clone(),
            seq: task.seq,
            current_title: task.title.clone(),
            new_title: new_title.to_owned(),
            edits,
        });
    }

    /// Adds the new tasks. `build_task` returns an item's task without its dependencies.
    pub(super) fn add_new_tasks(&mut self, mut build_task: impl FnMut(usize) -> NewTask) {
        let slots = &self.schedule.graph.slots;
        let mut ids: Vec<Option<Id>> = slots
            .iter()
            .map(|slot| Some(slot.existing.as_ref()?.0.clone()))
            .collect();

        for &slot in &self.schedule.graph.creations {
            let waits_for = &slots[slot].waits_for;
            let depends_on: Vec<_> = waits_for
                .iter()
                .filter_map(|&other| Some(ids[other].as_ref()?.to_string()))
                .collect();

            let mut task = match self.items.get(slot) {
                Some(_) => build_task(slot),
                None => build_checkpoint(self.file, &depends_on),
            };
            ids[slot] = Some(task.id.clone());

            let title = task.title.clone();
            if self.schedule.graph.bridges.contains(&slot) {
                self.record(Mismatch::Bridged, title.clone());
            }

            task.depends_on = depends_on;
            match seal_and_validate(task) {
                Ok(task) => self.diff.new.push(PlannedTask {
                    task,
                    dependency_titles: waits_for.iter().map(|&other| self.title(other)).collect(),
                }),
                Err(error) => self.problems.push(format!("`{title}`: {error}")),
            }
        }
    }

    pub(super) fn record(&mut self, mismatch: Mismatch, description: String) {
        self.mismatches.entry(mismatch).or_default().push(description);
    }

    pub(super) async fn finish(mut self, store: &Store, reporter: &dyn Reporter) -> Result<Diff, PlanError> {
        if !self.problems.is_empty() {
            let count = self.problems.len();
            self.problems.truncate(MAX_LISTED_PROBLEMS);
            return Err(PlanError::InvalidItems {
                file: self.file.to_owned(),
                count,
                reasons: self.problems,
            });
        }

        let postponed = self
            .items
            .iter()
            .zip(&self.schedule.decisions)
            .filter_map(|(item, decision)| match decision {
                Decision::Postpone(other) => Some(format!("{} waits for {}", item.title, self.name_item(*other))),
                _ => None,
            });
        let postponed = Warning::skipped(SkipReason::Postponed, postponed.collect());
        let phases = self.schedule.follows_phases.then_some(Warning::PhasesInOrder);

        let mismatches = self.mismatches.into_iter().map(|(mismatch, tasks)| {
            let file = self.file.to_owned();
            Warning::OutOfSync { file, mismatch, tasks }
        });
        for warning in phases.into_iter().chain(postponed).chain(mismatches) {
            reporter.warn(&warning);
        }

        reconcile_keys(store, &mut self.diff).await?;
        Ok(self.diff)
    }

    fn title(&self, slot: usize) -> String {
        self.items
            .get(slot)
            .map_or_else(|| "a checkpoint".to_owned(), |item| item.title.clone())
    }

    /// Names an item that others wait for, with its state if that's the trouble.
    fn name_item(&self, index: usize) -> String {
        match self.items.get(index) {
            Some(item) if !item.is_open() => item.describe_obstacle(),
            _ => excerpt(&self.title(index)),
        }
    }
}

/// Builds a task that only exists to wait for `depends_on`, and that says so to the agent who claims it.
fn build_checkpoint(file: &str, depends_on: &[String]) -> NewTask {
    let id = derive_checkpoint_id(depends_on);
    let description = format!(
        "There's no work in this task: mark it as done straight away.\n\nLater tasks in {file} wait for more tasks than \
         one task can depend on, so they wait for this one instead. You can only claim it once its own dependencies \
         are completed."
    );

    let mut task = NewTask::titled("Checkpoint: nothing to do, just mark it as done").description(description);
    set_generated_key(&mut task, &id);
    task.id = id;
    // It takes no time, and it holds up everything after it.
    task.priority(5)
}
