//! What the oracle's events show about the workflows.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_core::approval::ApprovalStatus;
use agentcoord_core::ids::Id;
use agentcoord_core::op::{Verb, decode};
use agentcoord_core::record::{ApprovalRecord, Event, Image, StepRecord, TaskRecord};
use agentcoord_core::table::Table;
use agentcoord_core::workflow::{ParkTask, StoredKind, Subject, split_step_key};

/// The tag of workflows and their subtasks.
pub(super) const TAG: &str = "workflow";

/// A wait that a task has saved, and hasn't finished.
#[derive(Clone, Debug)]
pub(super) struct StartedWait {
    pub(super) kind: StoredKind,
    pub(super) name: String,
    pub(super) targets: Vec<String>,
    pub(super) topic: Option<String>,
}

impl StartedWait {
    pub(super) fn subject(&self) -> Option<Subject> {
        match self.kind {
            StoredKind::Approval | StoredKind::Subtasks => Some(Subject::new(self.kind, &self.name)),
            StoredKind::Receive => Some(Subject::new(self.kind, self.topic.as_deref().unwrap_or_default())),
            StoredKind::Sleep | StoredKind::Step => None,
        }
    }
}

/// The current state of the workflows.
#[derive(Clone, Debug, Default)]
pub(super) struct Workflows {
    pub(super) tasks: BTreeMap<String, TaskRecord>,
    /// The latest one that each task hasn't parked in yet, by the task's full ID.
    pub(super) started_waits: BTreeMap<String, StartedWait>,
    /// By their steps' keys.
    open_waits: BTreeMap<String, StartedWait>,
    /// Their full IDs, by their short ones.
    pub(super) pending_requests: BTreeMap<String, Id>,
    pub(super) joint_waits: usize,
    pub(super) passed_chats: usize,
    pub(super) listed_chats: BTreeSet<String>,
    pub(super) replies: usize,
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

        let is_deleted_message = |image: &Image| image.table == Table::Letter && image.record.is_empty();
        let has_moved_messages = !event.verb.starts_with("history/") && event.images.iter().any(is_deleted_message);
        self.passed_chats += usize::from(has_moved_messages);
    }

    pub(super) fn list_open_waits(&self, task: &Id) -> Vec<StartedWait> {
        let waits = self.open_waits.range(format!("{task}/")..format!("{task}0"));
        waits.map(|(_, wait)| wait.clone()).collect()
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
        if task.unread.is_some() {
            self.listed_chats.insert(image.key.clone());
        }
        if verb == ParkTask::NAME {
            self.joint_waits += usize::from(task.facts().wait().is_some_and(|wait| wait.others > 0));
            self.started_waits.remove(task.id.as_str());
        }
        if task.tags == [TAG] && task.membership.is_none() {
            self.tasks.insert(image.key.clone(), task);
        }
    }

    fn observe_step(&mut self, verb: &str, image: &Image) {
        let [task, kind, name] = split_step_key(&image.key);
        self.started_waits.remove(task);
        self.open_waits.remove(&image.key);
        if image.record.is_empty() {
            self.pruned_steps += usize::from(verb == "history/prune");
            return;
        }

        let record: StepRecord = decode(&image.record, "step").expect("a step");
        if record.blob.is_empty()
            && record.withdrawn_after.is_none()
            && let Some(kind) = StoredKind::ALL.into_iter().find(|known| known.word() == kind)
        {
            let wait = StartedWait {
                kind,
                name: name.to_owned(),
                targets: record.targets().map(str::to_owned).collect(),
                topic: record.topic.clone(),
            };
            self.open_waits.insert(image.key.clone(), wait.clone());
            self.started_waits.insert(task.to_owned(), wait);
        }
    }

    fn observe_request(&mut self, image: &Image) {
        let approval: ApprovalRecord = decode(&image.record, "approval").expect("an approval");
        self.replies += usize::from(approval.has_reply.is_some());
        if approval.status == ApprovalStatus::Pending && approval.origin().is_some() {
            self.pending_requests.insert(image.key.clone(), approval.id);
        } else {
            self.pending_requests.remove(&image.key);
        }
    }
}
