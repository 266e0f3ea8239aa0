//! Replays the event log, checks the promises after each event, and compares the workers' histories with it.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::approval::ApprovalStatus;
use agentcoord::backend::{Csn, Store};
use agentcoord::core::op::decode;
use agentcoord::core::record::{ApprovalRecord, Image, TaskRecord};
use agentcoord::core::table::Table;
use agentcoord::core::workflow::StoredKind;
use agentcoord::lock::Token;
use agentcoord::messaging::Event;
use agentcoord::task::TaskStatus;
use agentcoord::workflow::WaitCause;
use agentcoord_testkit::history::Operation;

use super::handlers::{Action, Answer, GAVE_UP, TOPICS};

const PAGE_SIZE: usize = 100;

/// The names of a task's saved steps, each with the claim that saved it.
type Steps = BTreeMap<String, Token>;

/// What a task has done since it was created or restarted.
#[derive(Debug, Default)]
struct Progress {
    steps: Steps,
    subtasks: Vec<String>,
    request: Option<String>,
    /// Whether the task has been retried since its request was denied.
    may_ask_again: bool,
    has_slept: bool,
}

/// The state after the events that have been read.
#[derive(Default)]
pub(super) struct Ledger {
    pub(super) read: Csn,
    pub(super) tasks: BTreeMap<String, TaskRecord>,
    pub(super) counts: BTreeMap<&'static str, u64>,
    approvals: BTreeMap<String, ApprovalRecord>,
    progress: BTreeMap<String, Progress>,
    /// Each task's latest claim. A step that was running when its task was cancelled is still saved under it.
    claims: BTreeMap<String, Token>,
    /// The steps that had been saved by the end of each claim.
    runs: BTreeMap<Token, Steps>,
    completed_reports: BTreeSet<String>,
}

pub(super) fn is_report(task: &TaskRecord) -> bool {
    task.parent.is_none()
}

pub(super) fn waits_for(task: &TaskRecord, kind: StoredKind) -> bool {
    task.facts()
        .wait()
        .is_some_and(|wait| StoredKind::from(&wait.cause) == kind)
}

impl Ledger {
    pub(super) fn find(&self, matches: impl Fn(&TaskRecord) -> bool) -> Vec<String> {
        let found = self.tasks.iter().filter(|(_, task)| matches(task));
        found.map(|(key, _)| key.clone()).collect()
    }

    pub(super) fn pending_requests(&self) -> Vec<String> {
        let pending = self
            .approvals
            .iter()
            .filter(|(_, approval)| approval.status == ApprovalStatus::Pending);
        pending.map(|(key, _)| key.clone()).collect()
    }

    /// Reads and checks the new events.
    pub(super) async fn follow(&mut self, store: &Store) {
        loop {
            let events = store.events(self.read, PAGE_SIZE).await.unwrap();
            if events.is_empty() {
                return;
            }

            for event in &events {
                assert_eq!(event.csn.0, self.read.0 + 1, "an event is missing");
                self.read = event.csn;
                self.apply(event);
            }
        }
    }

    fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    fn apply(&mut self, event: &Event) {
        // An event is atomic, so store all of its records before checking any task.
        let mut changed = Vec::new();
        for image in &event.images {
            match image.table {
                Table::Task => changed.push((&image.key, self.store_task(image))),
                Table::Approval => self.store_approval(image),
                Table::Step => self.store_step(&event.verb, image),
                _ => {}
            }
        }

        for (key, before) in changed {
            let Some(task) = self.tasks.get(key).cloned() else {
                self.count("pruned");
                continue;
            };
            assert!(task.attempt <= 1, "a task has used an attempt: {task:?}");

            if let Some(token) = task.token {
                self.claims.insert(key.clone(), token);
                self.runs.insert(token, self.progress[key].steps.clone());
            }
            if let Some(before) = before {
                self.check_wake(key, &before, &task);
                self.check_status(&event.verb, key, &before, &task);
            }
        }

        self.check_waiting_tasks();
        if event.verb == "history/prune" {
            self.check_kept_records();
        }
    }

    /// Returns the task's previous version.
    fn store_task(&mut self, image: &Image) -> Option<TaskRecord> {
        if image.record.is_empty() {
            return self.tasks.remove(&image.key);
        }

        let task: TaskRecord = decode(&image.record, "task").unwrap();
        if !self.tasks.contains_key(&image.key) {
            self.progress.insert(image.key.clone(), Progress::default());
            if let Some(origin) = task.facts().origin() {
                let subtasks = &mut self.progress.get_mut(origin.task).unwrap().subtasks;
                subtasks.push(image.key.clone());
                assert!(subtasks.len() <= TOPICS, "{origin:?} created its subtasks twice");
            }
        }
        self.tasks.insert(image.key.clone(), task)
    }

    fn store_approval(&mut self, image: &Image) {
        if image.record.is_empty() {
            self.approvals.remove(&image.key);
            return;
        }

        let approval: ApprovalRecord = decode(&image.record, "approval").unwrap();
        if !self.approvals.contains_key(&image.key) {
            let origin = approval.origin().unwrap();
            let progress = self.progress.get_mut(origin.task).unwrap();
            if progress.request.replace(image.key.clone()).is_some() {
                assert!(progress.may_ask_again, "{origin:?} asked twice");
                progress.may_ask_again = false;
                self.count("asked again");
            }
        }
        self.approvals.insert(image.key.clone(), approval);
    }

    fn store_step(&mut self, verb: &str, image: &Image) {
        let [id, "step", name] = image.key.split('/').collect::<Vec<_>>()[..] else {
            return;
        };
        let Some(key) = self.find(|task| task.id.as_str() == id).pop() else {
            return assert_eq!(verb, "history/prune");
        };
        let progress = self.progress.get_mut(&key).unwrap();

        match verb {
            "workflow/save" | "workflow/save_many" => {
                let claim = self.claims[&key];
                let earlier = progress.steps.insert(name.to_owned(), claim);
                assert_eq!(earlier, None, "{} was saved twice", image.key);
                self.runs.insert(claim, progress.steps.clone());
            }
            "workflow/restart" if name == "plan" => {
                *progress = Progress::default();
                self.count("restarted");
            }
            // If pruning takes a step that's still needed, that step will be saved twice.
            "workflow/restart" | "history/prune" => {}
            _ => panic!("{verb} changed {}", image.key),
        }
    }

    /// Returns whether a wait is over. The log has no lease clock, so a sleep is over once it has woken its task.
    fn is_over(&self, key: &str, awaited: &WaitCause) -> bool {
        let progress = &self.progress[key];
        match awaited {
            WaitCause::Approval(request) => self.approvals[request].status != ApprovalStatus::Pending,
            WaitCause::Subtasks(_) => progress.subtasks.iter().all(|key| self.tasks[key].status.is_final()),
            _ => progress.has_slept,
        }
    }

    /// Checks that a task only stops waiting for a reason.
    fn check_wake(&mut self, key: &str, before: &TaskRecord, task: &TaskRecord) {
        let Some(wait) = before.facts().wait() else { return };
        let is_restarted = self.progress[key].steps.is_empty();
        if task.facts().wait().is_some() || task.status == TaskStatus::Cancelled || is_restarted {
            return;
        }

        match wait.cause {
            WaitCause::Approval(_) => self.count("woken by vote"),
            WaitCause::Subtasks(_) => self.count("woken by subtask"),
            _ => {
                self.progress.get_mut(key).unwrap().has_slept = true;
                self.count("woken by timer");
            }
        }
        assert!(self.is_over(key, &wait.cause), "{key} was woken while {wait}");
    }

    /// Checks that the event that ends a wait also wakes its task, so that a recheck can't hide a lost wake.
    fn check_waiting_tasks(&self) {
        for (key, task) in &self.tasks {
            let Some(wait) = task.facts().wait() else { continue };
            assert!(!self.is_over(key, &wait.cause), "{key} is still {wait}");
            assert_eq!((&task.session, task.token, task.attempt), (&None, None, 0), "{key}");
        }
    }

    fn check_status(&mut self, verb: &str, key: &str, before: &TaskRecord, task: &TaskRecord) {
        if task.crashes > before.crashes {
            self.count("crashed");
        }
        if task.status == before.status {
            return;
        }
        assert_ne!(before.status, TaskStatus::Completed, "{task:?}");

        let progress = self.progress.get_mut(key).unwrap();
        let request = progress.request.as_ref().map(|key| self.approvals[key].status);
        match task.status {
            TaskStatus::Completed if is_report(task) => {
                self.completed_reports.insert(key.to_owned());
                self.count("published");
            }
            TaskStatus::Failed | TaskStatus::Dead => {
                let has_lost_its_workers = task.crashes > before.crashes;
                assert!(
                    has_lost_its_workers || task.error.as_deref() == Some(GAVE_UP),
                    "{task:?}"
                );
            }
            TaskStatus::Cancelled if is_report(task) => {
                assert_ne!(
                    request,
                    Some(ApprovalStatus::Pending),
                    "{key} has left its request behind"
                );
                assert!(
                    self.is_over(key, &WaitCause::Subtasks(TOPICS)),
                    "{key} has left subtasks behind"
                );
                self.count("cancelled");
            }
            TaskStatus::Cancelled => {
                let parent = task.facts().origin().and_then(|origin| self.tasks.get(origin.task));
                if parent.is_some_and(|parent| parent.status == TaskStatus::Cancelled) {
                    self.count("cancelled with parent");
                }
            }
            _ if before.status.is_final() && verb == "workflow/spawn" => self.count("retried by parent"),
            _ if before.status.is_final() => {
                progress.may_ask_again = matches!(request, Some(ApprovalStatus::Rejected | ApprovalStatus::Cancelled));
                self.count("retried");
            }
            _ => {}
        }
    }

    /// Checks that pruning has left what the remaining reports need.
    fn check_kept_records(&mut self) {
        for key in self.find(|task| task.status != TaskStatus::Completed) {
            let Progress { subtasks, request, .. } = &self.progress[&key];
            assert!(
                subtasks.iter().all(|key| self.tasks.contains_key(key)),
                "{key} lost a subtask"
            );
            assert!(
                request.iter().all(|key| self.approvals.contains_key(key)),
                "{key} lost its request"
            );

            if subtasks.iter().any(|key| self.tasks[key].status.is_final()) {
                self.count("kept");
            }
        }
    }

    /// Checks what the handlers did against the log, and against the payloads that were `approved`.
    pub(super) fn check_histories(&self, history: &[Operation<Action, ()>], approved: &BTreeMap<String, String>) {
        let mut computed = BTreeMap::new();
        let mut published = BTreeSet::new();
        let mut unsaved = 0;
        let mut replayed = 0;

        for action in history.iter().map(|operation| &operation.call) {
            match action {
                Action::Computed(answer) => {
                    let saved_by = self.runs[&answer.run].get(&answer.step);
                    assert!(
                        saved_by.is_none_or(|run| *run == answer.run),
                        "a saved step ran again: {action:?}"
                    );
                    assert_eq!(computed.insert((answer.run, &answer.step), answer), None);
                    unsaved += usize::from(saved_by.is_none());
                }
                Action::Received { run, step, answer } => {
                    // A handler that has lost its claim may read what a later one has saved.
                    let steps = &self.runs[run.max(&answer.run)];
                    assert_eq!(steps.get(step), Some(&answer.run), "not the saved result: {action:?}");
                    assert_eq!(computed.get(&(answer.run, step)), Some(&answer));
                    replayed += usize::from(answer.run < *run);
                }
                Action::Published { task, approval, draft } => {
                    let shown = approved
                        .get(approval)
                        .unwrap_or_else(|| panic!("not approved: {action:?}"));
                    assert_eq!(*draft, serde_json::from_str::<Vec<Answer>>(shown).unwrap());
                    published.insert(task.clone());
                }
            }
        }

        assert!(published.is_superset(&self.completed_reports));
        assert!(unsaved > 0, "no step was interrupted");
        assert!(replayed > 0, "no step was replayed");
    }
}
