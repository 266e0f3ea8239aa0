//! Compares GitHub issues with the queue. Each issue has one task, which later imports update, cancel or requeue.

use agentcoord::Store;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{CancelTask, Issue, RedriveTask, TaskStatus, UpdateTask};

use super::changes::{Change, Diff, Edit, ExistingTask};
use crate::error::PlanError;
use crate::formats::issues::{IssueExport, ParsedIssue};
use crate::reporter::Reporter;
use crate::warning::Warning;

/// An export of GitHub issues.
#[derive(Debug)]
pub struct Issues {
    file: String,
    export: IssueExport,
}

/// An issue number can't refer to two repositories in one workspace.
#[derive(Debug, thiserror::Error)]
#[error("url: it is of {given}, but task {task_id} is #{number} of {recorded}; if that has moved, import without url")]
struct RepositoryConflict {
    number: u32,
    task_id: String,
    given: String,
    recorded: String,
}

impl Issues {
    /// The command that exports issues with every field that an import reads.
    pub const EXPORT_COMMAND: &str = "gh issue list --state all --limit 1000 --json number,title,body,labels,state,url";

    pub(crate) fn new(file: String, export: IssueExport) -> Self {
        Self { file, export }
    }

    /// Works out which tasks have to be created, updated or cancelled, and warns about differences that will remain.
    pub async fn diff(self, store: &Store, reporter: &dyn Reporter) -> Result<Diff, PlanError> {
        let IssueExport { issues, mut invalid } = self.export;

        let numbers: Vec<u32> = issues.keys().copied().collect();
        let tasks = store.tasks_of_issues(&numbers).await?;

        let mut imported = Vec::new();
        let mut creations = Vec::new();
        for (mut parsed, task) in issues.into_values().zip(tasks) {
            match task {
                Some(task) => match inherit_repository(&mut parsed.issue, &task) {
                    Ok(()) => imported.push((parsed, task)),
                    Err(conflict) => invalid.add(parsed.issue.number as usize, conflict),
                },
                None if parsed.issue.closed => {}
                None => creations.push(Change::Create {
                    task: Box::new(parsed.into_task()),
                    dependency_titles: Vec::new(),
                }),
            }
        }

        if !invalid.is_empty() {
            return Err(PlanError::InvalidEntries {
                file: self.file,
                entries: invalid,
            });
        }

        let changes = imported
            .into_iter()
            .map(|(parsed, task)| Change::Existing(sync_task(parsed, &task, reporter)))
            .chain(creations)
            .collect();
        Ok(Diff { changes })
    }
}

/// Gives the issue the repository that an earlier import recorded, unless it names a different one.
fn inherit_repository(issue: &mut Issue, task: &Keyed<TaskRecord>) -> Result<(), RepositoryConflict> {
    let Some(recorded) = task.issue.as_ref().and_then(|issue| issue.repository.as_ref()) else {
        return Ok(());
    };

    let given = issue.repository.get_or_insert_with(|| recorded.clone());
    if given == recorded {
        return Ok(());
    }

    Err(RepositoryConflict {
        number: issue.number,
        task_id: task.key.clone(),
        given: given.clone(),
        recorded: recorded.clone(),
    })
}

/// Decides on the edits that bring a task in line with its issue.
fn sync_task(parsed: ParsedIssue, task: &Keyed<TaskRecord>, reporter: &dyn Reporter) -> ExistingTask {
    let Issue { number, closed, .. } = parsed.issue;
    let new_title = parsed.title().to_owned();
    let mut edits = Vec::new();

    // A task that a person cancelled stays cancelled, because its issue was never closed.
    let was_closed = task.issue.as_ref().is_some_and(|issue| issue.closed);
    if was_closed && !closed {
        edits.extend(handle_reopened_issue(number, task, reporter));
    }

    if task.issue.as_ref() != Some(&parsed.issue) {
        edits.push(Edit::Update(UpdateTask::new(task.key.clone(), parsed.into_task())));
    }

    if closed && !task.status.is_final() {
        edits.extend(handle_closed_issue(number, task, reporter));
    }

    ExistingTask {
        short_id: task.key.clone(),
        current_title: task.title.clone(),
        new_title,
        edits,
    }
}

fn handle_reopened_issue(number: u32, task: &Keyed<TaskRecord>, reporter: &dyn Reporter) -> Option<Edit> {
    let task_id = task.key.clone();

    match task.status {
        TaskStatus::Cancelled => Some(Edit::Requeue(RedriveTask { key: task_id })),
        TaskStatus::Completed => {
            reporter.warn(&Warning::IssueReopened { number, task_id });
            None
        }
        _ => None,
    }
}

/// Cancels the task, unless an agent is working on it.
fn handle_closed_issue(number: u32, task: &Keyed<TaskRecord>, reporter: &dyn Reporter) -> Option<Edit> {
    if task.session.is_some()
        && let Some(agent) = task.name.clone()
    {
        reporter.warn(&Warning::IssueClosedWhileClaimed { number, agent });
        return None;
    }

    Some(Edit::Cancel(CancelTask {
        key: task.key.clone(),
        reason: Some(format!("issue #{number} was closed")),
    }))
}
