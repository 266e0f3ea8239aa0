//! The changes that an import makes to the queue, and how they're previewed and applied.

use agentcoord::Connection;
use agentcoord::core::boxed;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CancelTask, CreateTasks, NewTask, RedriveTask, SettleTask, UpdateTask};

use crate::error::PlanError;
use crate::report::{Action, PlannedChange, Preview, Report};

/// Everything that an import would change. Nothing has been written yet.
#[derive(Debug)]
pub struct Diff {
    pub(super) changes: Vec<Change>,
}

/// What happens to the task of one item or issue.
#[derive(Debug)]
pub(super) enum Change {
    Create {
        task: Box<NewTask>,
        dependency_titles: Vec<String>,
    },
    Existing(ExistingTask),
}

/// A task from an earlier import, and the edits that bring it up to date.
#[derive(Debug)]
pub(super) struct ExistingTask {
    pub(super) short_id: String,
    pub(super) current_title: String,
    pub(super) new_title: String,
    /// This is empty if the task stays as it is.
    pub(super) edits: Vec<Edit>,
}

/// A request that changes an existing task.
#[derive(Debug)]
pub(super) enum Edit {
    Requeue(RedriveTask),
    Update(UpdateTask),
    Complete(SettleTask),
    Cancel(CancelTask),
}

impl Diff {
    /// Describes the changes without making them.
    pub fn preview(self) -> Preview {
        let mut preview = Preview::default();

        for change in self.changes {
            match change {
                Change::Create {
                    task,
                    dependency_titles,
                } => preview.add(PlannedChange::create(task.title, dependency_titles)),
                Change::Existing(task) => task.add_to_preview(&mut preview),
            }
        }
        preview
    }

    /// Makes the changes on behalf of `actor`. Existing tasks are edited first, and then the new ones are created.
    pub async fn apply(self, connection: &Connection, actor: &Actor) -> Result<Report, PlanError> {
        let mut report = Report::default();
        let mut new_tasks = Vec::new();

        for change in self.changes {
            match change {
                Change::Create { task, .. } => new_tasks.push(*task),
                Change::Existing(task) => task.apply(connection, actor, &mut report).await?,
            }
        }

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
    async fn apply(self, connection: &Connection, actor: &Actor, report: &mut Report) -> agentcoord::Result<()> {
        match self.action() {
            Some(action) => report.count_action(action),
            None => report.duplicates += 1,
        }
        report.task_ids.push(self.short_id);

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
    mut tasks: Vec<NewTask>,
    report: &mut Report,
) -> agentcoord::Result<()> {
    while !tasks.is_empty() {
        let count = CreateTasks::chunk(tasks.iter());
        let request = CreateTasks {
            tasks: tasks.drain(..count).collect(),
        };

        for task in connection.run(actor, request).await?.items {
            report.count_creation(&task);
            report.task_ids.push(task.key);
        }
    }
    Ok(())
}
