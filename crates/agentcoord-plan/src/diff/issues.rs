//! Compares GitHub issues with the queue. Each issue has one task, which later imports update, cancel or requeue.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::backend::Store;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{CancelTask, EditTask, Issue, RedriveTask, TaskStatus};

use super::builder::DiffBuilder;
use super::changes::{Diff, Edit};
use super::queue::load_slots;
use super::schedule::{Decision, schedule};
use crate::error::PlanError;
use crate::formats::issues::{IssueExport, ParsedIssue};
use crate::item::{Item, ItemState};
use crate::order::{set_aside_cycles, sort_topologically};
use crate::progress::Progress;
use crate::reporter::Reporter;
use crate::warning::{Mismatch, SkipReason, Warning};

/// An export of GitHub issues.
#[derive(Debug)]
pub struct Issues {
    file: String,
    export: IssueExport,
    pub(crate) ignores_pruned: bool,
}

/// An issue number can't refer to two repositories in one workspace.
#[derive(Debug, thiserror::Error)]
enum RepositoryConflict {
    #[error(
        "url: this issue is in {given}, but task {task_id} is #{number} in {recorded}; if the repository has moved, \
         import without url"
    )]
    Other {
        number: u32,
        task_id: String,
        given: String,
        recorded: String,
    },

    #[error(
        "title: task {0} has this number but another title; to show that it's the same repository, import with url"
    )]
    Unknown(String),
}

impl Issues {
    /// The command that exports issues with every field that an import reads.
    pub const EXPORT_COMMAND: &str = "gh issue list --state all --limit 1000 --json number,title,body,labels,state,url";

    pub(crate) fn new(file: String, export: IssueExport) -> Self {
        Self {
            file,
            export,
            ignores_pruned: false,
        }
    }

    /// Works out which tasks have to be created, updated or cancelled, and warns about differences that will remain.
    pub async fn diff(self, store: &Store, reporter: &dyn Reporter) -> Result<Diff, PlanError> {
        let IssueExport { issues, mut invalid } = self.export;

        // An issue may depend on one that only an earlier import contained.
        let mentioned = issues.values().flat_map(|parsed| &parsed.dependencies);
        let absent = BTreeSet::from_iter(mentioned.filter(|number| !issues.contains_key(number)));
        let numbers: Vec<u32> = issues.keys().chain(absent).copied().collect();
        let tasks = store.tasks_of_issues(&numbers).await?;

        let mut issues: Vec<_> = issues.into_values().collect();
        for (parsed, task) in issues.iter_mut().zip(&tasks) {
            if let Some(Err(conflict)) = task.as_ref().map(|task| inherit_repository(parsed, task)) {
                invalid.add(parsed.issue.number as usize, conflict);
            }
        }
        if !invalid.is_empty() {
            return Err(PlanError::InvalidEntries {
                file: self.file,
                entries: invalid,
            });
        }

        let mut items = build_items(&issues, &numbers, &tasks, reporter);
        let ids = Vec::from_iter(issues.iter().map(|parsed| parsed.task.id.clone()));
        let mut finished = Vec::new();
        for (index, pruned) in store.pruned_imports(&ids).await?.into_iter().enumerate() {
            let is_done = pruned.is_some_and(|task| task.title == issues[index].task.title);
            if is_done && !self.ignores_pruned && tasks[index].is_none() && items[index].is_open() {
                items[index].state = ItemState::Done;
                finished.push(format!("#{}", numbers[index]));
            }
        }

        let order = sort_topologically(&items);
        let records: Vec<_> = tasks.iter().map(Option::as_ref).collect();
        let schedule = schedule(&items, &order, load_slots(store, &records).await?);

        let mut builder = DiffBuilder::new(&self.file, &items, &schedule);
        for name in finished {
            builder.record(Mismatch::OpenButFinished, name);
        }
        for index in order {
            let (Some(parsed), Some(task)) = (issues.get(index), &tasks[index]) else {
                continue;
            };
            let mut edits = sync_content(parsed, task, reporter);

            // The task of a closed issue is cancelled, unless that would leave others blocked forever.
            let is_awaited = schedule.is_awaited[index] && schedule.decisions[index] == Decision::Complete;
            if !parsed.issue.closed || is_awaited {
                edits.extend(builder.follow_decision(index, task));
            } else if !task.status.is_final() {
                edits.extend(handle_closed_issue(parsed.issue.number, task, reporter));
            }
            builder.add_existing(task, &parsed.task.title, edits);
        }

        builder.add_new_tasks(|index| issues[index].to_task());
        builder.finish(store, reporter).await
    }
}

/// Returns an item for each of `numbers`, which lists `issues` and then the ones that aren't in the export.
fn build_items(
    issues: &[ParsedIssue],
    numbers: &[u32],
    tasks: &[Option<Keyed<TaskRecord>>],
    reporter: &dyn Reporter,
) -> Vec<Item> {
    let index_by_number: BTreeMap<u32, usize> = numbers.iter().copied().zip(0..).collect();
    let mut items = Vec::new();
    let mut missing = Vec::new();

    for parsed in issues {
        let mut item = Item::titled(&parsed.task.title);
        if parsed.issue.closed {
            item.state = ItemState::Done;
            items.push(item);
            continue;
        }

        let mut unknown = parsed.unclear_dependencies.clone();
        for number in &parsed.dependencies {
            let index = index_by_number[number];
            let is_open = |task: &Keyed<TaskRecord>| task.issue.as_ref().is_some_and(|issue| !issue.closed);

            if index < issues.len() || tasks[index].as_ref().is_some_and(is_open) {
                item.dependencies.push(index);
            } else if tasks[index].is_none() {
                unknown.push(format!("#{number}"));
            }
        }
        missing.extend(
            unknown
                .iter()
                .map(|other| format!("#{} ({other})", parsed.issue.number)),
        );
        items.push(item);
    }

    items.extend(numbers[issues.len()..].iter().map(|number| Item {
        state: ItemState::Unknown,
        ..Item::titled(&format!("#{number}"))
    }));

    let warnings = [
        Warning::skipped(SkipReason::MissingDependency, missing),
        Warning::skipped(SkipReason::Cycle, set_aside_cycles(&mut items)),
    ];
    for warning in warnings.iter().flatten() {
        reporter.warn(warning);
    }
    items
}

/// Gives the issue the repository that an earlier import recorded, unless it may be from a different one.
fn inherit_repository(parsed: &mut ParsedIssue, task: &Keyed<TaskRecord>) -> Result<(), RepositoryConflict> {
    let issue = &mut parsed.issue;
    let is_unchanged = task
        .issue
        .as_ref()
        .is_some_and(|earlier| earlier.digest == issue.digest);
    if issue.repository.is_none() && !is_unchanged && parsed.task.title != task.title {
        return Err(RepositoryConflict::Unknown(task.key.clone()));
    }

    let Some(recorded) = task.issue.as_ref().and_then(|issue| issue.repository.as_ref()) else {
        return Ok(());
    };

    let given = issue.repository.get_or_insert_with(|| recorded.clone());
    if given == recorded {
        return Ok(());
    }

    Err(RepositoryConflict::Other {
        number: issue.number,
        task_id: task.key.clone(),
        given: given.clone(),
        recorded: recorded.clone(),
    })
}

/// Returns the edits that give a task the text of its issue, and that requeue it if the issue was reopened.
fn sync_content(parsed: &ParsedIssue, task: &Keyed<TaskRecord>, reporter: &dyn Reporter) -> Vec<Edit> {
    let Issue { number, closed, .. } = parsed.issue;
    let mut edits = Vec::new();

    // A task that a person cancelled stays cancelled, because its issue was never closed.
    let was_closed = task.issue.as_ref().is_some_and(|issue| issue.closed);
    if was_closed && !closed && Progress::from_record(task) != Progress::Suspended {
        edits.extend(handle_reopened_issue(number, task, reporter));
    }

    if task.issue.as_ref() != Some(&parsed.issue) {
        let mut edit = EditTask::new(task.id.clone());
        if task
            .issue
            .as_ref()
            .is_none_or(|issue| issue.digest != parsed.issue.digest)
        {
            edit = edit
                .title(&parsed.task.title)
                .tags(parsed.task.tags.clone())
                .description(parsed.task.description.clone());
        }

        edit.issue = Some(parsed.issue.clone());
        edits.push(Edit::Update(edit));
    }
    edits
}

fn handle_reopened_issue(number: u32, task: &Keyed<TaskRecord>, reporter: &dyn Reporter) -> Option<Edit> {
    let task_id = task.key.clone();

    match task.status {
        TaskStatus::Cancelled => Some(Edit::Requeue(RedriveTask::new(task_id))),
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

    Some(Edit::Cancel(CancelTask::new(
        task.key.clone(),
        Some(format!("issue #{number} was closed")),
    )))
}
