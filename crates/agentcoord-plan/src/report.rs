//! What an import did, or would do.

use agentcoord::core::task::CreatedTask;

/// What an import did. Only plans and issues update or close tasks.
#[derive(Debug, Default)]
pub struct Report {
    /// The number of new tasks.
    pub created: usize,
    /// The number of tasks that already existed and were left as they were.
    pub duplicates: usize,
    /// The number of tasks that were changed or requeued.
    pub updated: usize,
    /// The number of tasks that were completed or cancelled.
    pub closed: usize,
    /// The short ids of these tasks. In a preview, tasks that would be created don't have one yet.
    pub task_ids: Vec<String>,
}

impl Report {
    /// Counts a task that the backend was asked to create. It may have existed already.
    pub(crate) fn count_creation(&mut self, task: &CreatedTask) {
        if task.duplicate {
            self.duplicates += 1;
        } else {
            self.created += 1;
        }
    }

    pub(crate) fn count_action(&mut self, action: Action) {
        match action {
            Action::Create => self.created += 1,
            Action::Update => self.updated += 1,
            Action::Complete | Action::Cancel => self.closed += 1,
        }
    }
}

/// What an import would do.
#[derive(Debug, Default)]
pub struct Preview {
    /// The totals, which include changes that aren't listed.
    pub report: Report,
    /// The first [`Preview::MAX_CHANGES`] changes.
    pub changes: Vec<PlannedChange>,
}

impl Preview {
    /// The most changes that a preview lists.
    pub const MAX_CHANGES: usize = 1_000;

    pub(crate) fn add(&mut self, change: PlannedChange) {
        self.report.count_action(change.action);
        if self.changes.len() < Self::MAX_CHANGES {
            self.changes.push(change);
        }
    }
}

/// What would happen to one task.
#[derive(Debug)]
pub struct PlannedChange {
    /// The kind of change.
    pub action: Action,
    /// The task's short id, if it exists.
    pub task_id: Option<String>,
    /// The title according to the source.
    pub title: String,
    /// The task's current title, if that's different.
    pub previous_title: Option<String>,
    /// What a new task would wait for: the titles of a plan's items, or the keys and ids in a JSON line.
    pub dependencies: Vec<String>,
}

impl PlannedChange {
    pub(crate) fn create(title: String, dependencies: Vec<String>) -> Self {
        Self {
            action: Action::Create,
            task_id: None,
            title,
            previous_title: None,
            dependencies,
        }
    }
}

/// The kind of change to a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Adds it to the queue.
    Create,
    /// Changes its text or tags, or requeues it.
    Update,
    /// Completes it, because its item is done.
    Complete,
    /// Cancels it, because its issue was closed or its item can't be worked on.
    Cancel,
}
