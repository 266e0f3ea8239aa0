//! The changes that an import makes to the queue, and how they're previewed and applied.

use std::cmp::Reverse;
use std::collections::VecDeque;

use agentcoord::backend::Connection;
use agentcoord::core::boxed;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CancelTask, CreateTasks, EditTask, NewTask, RedriveTask, SettleTask};

use crate::error::PlanError;
use crate::report::{Action, PlannedChange, Preview, Report};

/// Everything that an import would change. Nothing has been written yet.
#[derive(Debug, Default)]
pub struct Diff {
    pub(super) existing: Vec<ExistingTask>,
    /// Each comes after those that it waits for.
    pub(super) new: Vec<PlannedTask>,
}

/// A task that has to be created.
#[derive(Debug)]
pub(super) struct PlannedTask {
    pub(super) task: NewTask,
    pub(super) dependency_titles: Vec<String>,
}

/// A task from an earlier import, and the edits that bring it up to date.
#[derive(Debug)]
pub(super) struct ExistingTask {
    pub(super) short_id: String,
    /// Its place in the order of creation. A task can only wait for earlier ones.
    pub(super) seq: u64,
    pub(super) current_title: String,
    pub(super) new_title: String,
    /// This is empty if the task stays as it is.
    pub(super) edits: Vec<Edit>,
}

/// A request that changes an existing task.
#[derive(Debug)]
pub(super) enum Edit {
    Requeue(RedriveTask),
    Update(EditTask),
    Complete(SettleTask),
    Cancel(CancelTask),
}

impl Diff {
    /// Describes the changes without making them.
    pub fn preview(self) -> Preview {
        let mut preview = Preview::default();

        for planned in self.new {
            preview.add(PlannedChange::create(planned.task.title, planned.dependency_titles));
        }
        for task in self.existing {
            task.add_to_preview(&mut preview);
        }
        preview
    }

    /// Makes the changes on behalf of `actor`.
    ///
    /// Their order keeps every task from starting early, even for a moment or if the import is interrupted.
    pub async fn apply(mut self, connection: &Connection, actor: &Actor) -> Result<Report, PlanError> {
        let mut report = Report::default();
        for task in &self.existing {
            match task.action() {
                Some(action) => report.count_action(action),
                None => report.duplicates += 1,
            }
            report.task_ids.push(task.short_id.clone());
        }

        // Completing a task releases those that wait for it, so they have to be dealt with first.
        self.existing
            .sort_by_key(|task| (task.action() == Some(Action::Complete), Reverse(task.seq)));
        let ends_tasks = self
            .existing
            .iter()
            .any(|task| matches!(task.action(), Some(Action::Cancel | Action::Complete)));
        for task in self.existing {
            task.apply(connection, actor).await?;
        }
        if ends_tasks {
            connection.finish_cancelling().await;
        }

        let new_tasks = self.new.into_iter().map(|planned| planned.task).collect();
        create_tasks(connection, actor, new_tasks, &mut report).await?;
        Ok(report)
    }
}

impl ExistingTask {
    /// Sums up the edits. The last one determines how the task ends up.
    fn action(&self) -> Option<Action> {
        self.edits.last().map(|edit| match edit {
            Edit::Requeue(_) | Edit::Update(_) => Action::Update,
            Edit::Complete(_) => Action::Complete,
            Edit::Cancel(_) => Action::Cancel,
        })
    }

    fn add_to_preview(self, preview: &mut Preview) {
        preview.report.task_ids.push(self.short_id.clone());

        let Some(action) = self.action() else {
            preview.report.duplicates += 1;
            return;
        };

        let is_renamed = self.current_title != self.new_title;
        preview.add(PlannedChange {
            action,
            task_id: Some(self.short_id),
            title: self.new_title,
            previous_title: is_renamed.then_some(self.current_title),
            dependencies: Vec::new(),
        });
    }

    #[boxed]
    async fn apply(self, connection: &Connection, actor: &Actor) -> agentcoord::Result<()> {
        for edit in self.edits {
            match edit {
                Edit::Requeue(request) => drop(connection.run(actor, request).await?),
                Edit::Update(request) => drop(connection.run(actor, request).await?),
                Edit::Complete(request) => drop(connection.run(actor, request).await?),
                Edit::Cancel(request) => drop(connection.run(actor, request).await?),
            }
        }
        Ok(())
    }
}

/// Creates tasks in as few requests as the limits allow, because each request is a round trip.
#[boxed]
async fn create_tasks(
    connection: &Connection,
    actor: &Actor,
    mut tasks: VecDeque<NewTask>,
    report: &mut Report,
) -> agentcoord::Result<()> {
    while !tasks.is_empty() {
        let count = CreateTasks::chunk(tasks.iter());
        let request = CreateTasks::from_sealed(tasks.drain(..count).collect());

        for task in connection.run(actor, request).await?.items {
            report.count_creation(&task);
            report.task_ids.push(task.key);
        }
    }
    Ok(())
}
