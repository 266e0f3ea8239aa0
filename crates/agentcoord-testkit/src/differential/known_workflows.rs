//! What the oracle's events show about the workflows.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_core::approval::ApprovalStatus;
use agentcoord_core::op::{Verb, decode};
use agentcoord_core::record::{ApprovalRecord, Event, Image, StepRecord, TaskRecord};
use agentcoord_core::table::Table;
use agentcoord_core::workflow::{ParkTask, StoredKind, split_step_key};

/// The tag of workflows and their subtasks.
pub(super) const TAG: &str = "workflow";

/// A wait that a task has saved, but hasn't parked in yet.
#[derive(Clone, Debug)]
pub(super) struct StartedWait {
    pub(super) kind: StoredKind,
    pub(super) name: String,
    pub(super) targets: Vec<String>,
}

/// The current state of the workflows.
#[derive(Clone, Debug, Default)]
pub(super) struct Workflows {
    pub(super) tasks: BTreeMap<String, TaskRecord>,
    /// By the task's full ID.
    pub(super) started_waits: BTreeMap<String, StartedWait>,
    pub(super) pending_requests: BTreeSet<String>,
    /// How many waits each verb has ended.
    pub(super) ended_waits: BTreeMap<String, usize>,
    pub(super) pruned_steps: usize,
    pub(super) parked: BTreeSet<String>,
    pub(super) refused_retries: usize,
}

impl Workflows {
    pub(super) fn observe(&mut self, event: &Event) {
        for image in &event.images {
            match image.table {
                Table::Task => self.observe_task(&event.verb, image),
                Table::Step => self.observe_step(&event.verb, image),
                Table::Approval if !image.record.is_empty() => self.observe_request(image),
                _ => {}
            }
        }
    }

    fn observe_task(&mut self, verb: &str, image: &Image) {
        let earlier = self.tasks.remove(&image.key);
        if image.record.is_empty() {
            return;
        }

        let task: TaskRecord = decode(&image.record, "task").expect("a task");
        if earlier.is_some_and(|earlier| earlier.facts().wait().is_some()) && task.facts().wait().is_none() {
            *self.ended_waits.entry(verb.to_owned()).or_default() += 1;
        }
        if task.facts().is_parked() {
            self.parked.insert(image.key.clone());
        }
        if verb == ParkTask::NAME {
            self.started_waits.remove(task.id.as_str());
        }
        if task.tags == [TAG] && task.membership.is_none() {
            self.tasks.insert(image.key.clone(), task);
        }
    }

    fn observe_step(&mut self, verb: &str, image: &Image) {
        let [task, kind, name] = split_step_key(&image.key);
        self.started_waits.remove(task);
        if image.record.is_empty() {
            self.pruned_steps += usize::from(verb == "history/prune");
            return;
        }

        let record: StepRecord = decode(&image.record, "step").expect("a step");
        if record.blob.is_empty()
            && let Some(kind) = StoredKind::ALL.into_iter().find(|known| known.word() == kind)
        {
            let name = name.to_owned();
            let targets = record.targets().map(str::to_owned).collect();
            self.started_waits
                .insert(task.to_owned(), StartedWait { kind, name, targets });
        }
    }

    fn observe_request(&mut self, image: &Image) {
        let approval: ApprovalRecord = decode(&image.record, "approval").expect("an approval");
        if approval.status == ApprovalStatus::Pending && approval.origin().is_some() {
            self.pending_requests.insert(image.key.clone());
        } else {
            self.pending_requests.remove(&image.key);
        }
    }
}
