//! Selects tasks by their error or tags, so that they can be retried or cancelled together.

use std::collections::{BTreeMap, HashSet};
use std::slice;

use agentcoord::attention::{error_matches, identify_cause};
use agentcoord::core::record::TaskRecord;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};
use agentcoord::task_state::TaskState;

use crate::context::{Context, input};
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::tasks::lookup::find_task;
use crate::output::text::count;

pub(crate) const FAILED_STATUSES: [TaskStatus; 2] = [TaskStatus::Failed, TaskStatus::Dead];
const PAGE_SIZE: usize = 1_000;

pub(crate) struct Selection {
    pub(crate) statuses: Vec<TaskStatus>,
    pub(crate) tags: Vec<String>,
    pub(crate) error: Option<String>,
    pub(crate) cause: Option<Cause>,
}

/// Refuses a blank filter, which usually comes from an unset variable, and would select everything.
pub(crate) fn parse_filter(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() {
        Err("expected some text")
    } else {
        Ok(text.to_owned())
    }
}

pub(crate) fn has_error(task: &TaskRecord, pattern: Option<&str>) -> bool {
    pattern.is_none_or(|pattern| task.error.as_ref().is_some_and(|error| error_matches(error, pattern)))
}

/// The failures that share a row of the inbox. Older ones with the same error aren't among them.
pub(crate) struct Cause {
    identity: String,
    keys: HashSet<String>,
}

impl Cause {
    fn covers(&self, key: &str, task: &TaskRecord) -> bool {
        self.keys.contains(key)
            && task
                .error
                .as_deref()
                .is_some_and(|error| identify_cause(error) == self.identity)
    }
}

/// Returns the cause of the failure of the task that `--like` names.
pub(crate) async fn find_cause(context: &Context, like: Option<&str>) -> Result<Option<Cause>, CliError> {
    let Some(id) = like else { return Ok(None) };
    let task = find_task(context, id).await?.task;
    match &task.error {
        Some(error) if FAILED_STATUSES.contains(&task.status) => {
            let backlog = context.backlog.read(&context.store().await?).await?;
            let identity = identify_cause(error);
            let groups = backlog.failure_groups().iter().filter(|group| group.cause == identity);
            let keys = groups
                .flat_map(|group| &group.tasks)
                .map(|(key, _)| key)
                .chain([&task.key])
                .cloned()
                .collect();
            Ok(Some(Cause { identity, keys }))
        }
        _ => {
            let message = format!(
                "--like needs a failed or dead task, but {} is {}",
                task.key,
                TaskState::of(&task).word()
            );
            Err(CliError::invalid(message).next("list the current failures", "agentcoord inbox"))
        }
    }
}

impl Selection {
    pub(crate) fn dead(tags: Vec<String>) -> Self {
        Self {
            statuses: vec![TaskStatus::Dead],
            tags,
            error: None,
            cause: None,
        }
    }

    fn matches(&self, key: &str, task: &TaskRecord) -> bool {
        self.statuses.contains(&task.status)
            && has_error(task, self.error.as_deref())
            && self.cause.as_ref().is_none_or(|cause| cause.covers(key, task))
    }

    pub(crate) async fn list(&self, context: &Context) -> Result<Vec<Task>, CliError> {
        let store = context.store().await?;
        let mut filter = TaskFilter {
            statuses: self.statuses.clone(),
            tags: self.tags.clone(),
            limit: PAGE_SIZE,
            ..TaskFilter::default()
        };

        // A task that changes its state meanwhile can appear twice.
        let mut seen = HashSet::new();
        let mut tasks = Vec::new();
        loop {
            let page = store.tasks().list(&filter).await?;
            tasks.extend(
                page.items
                    .into_iter()
                    .filter(|task| self.matches(&task.key, task) && seen.insert(task.key.clone())),
            );
            filter.cursor = page.cursor;
            if filter.cursor.is_none() {
                return Ok(tasks);
            }
        }
    }

    /// Returns whether a task that was counted still matches. A person may have taken a while to answer.
    pub(crate) async fn still_has(&self, context: &Context, key: &String) -> Result<bool, CliError> {
        let mut records = context.store().await?.task_records(slice::from_ref(key)).await?;
        Ok(records.pop().flatten().is_some_and(|task| self.matches(key, &task)))
    }
}

/// Shows how many tasks there are, and asks whether to `verb` them.
pub(crate) fn confirm(context: &Context, verb: &str, tasks: &[Task]) -> Result<(), CliError> {
    if tasks.is_empty() {
        return Ok(());
    }

    let mut by_state = BTreeMap::new();
    for task in tasks {
        *by_state.entry(TaskState::of(task)).or_insert(0) += 1;
    }
    let states: Vec<String> = by_state
        .iter()
        .map(|(state, number)| format!("{number} {}", state.word()))
        .collect();
    let mut action = format!("{verb} {} ({})", count(tasks.len() as u64, "task"), states.join(", "));

    let causes: HashSet<String> = tasks
        .iter()
        .filter_map(|task| task.error.as_deref().map(identify_cause))
        .collect();
    if causes.len() > 1 {
        action += &format!(" with {} different errors", causes.len());
    }

    let mut error = match input::confirm(context, &format!("This will {action}. Continue?"))? {
        Some(true) => return Ok(()),
        Some(false) => CliError::new(Exit::Refused, "REFUSED", "no task was changed"),
        None => CliError::new(Exit::Invalid, "USAGE", format!("this would {action}")).next("to do that, add", "--yes"),
    };
    error.details["count"] = tasks.len().into();
    Err(error)
}
