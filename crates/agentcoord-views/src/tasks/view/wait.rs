//! Says what a task's handler is waiting for.

use agentcoord::Result;
use agentcoord::backend::Store;
use agentcoord::core::task::{Task, TaskRecord};
use agentcoord::workflow::WaitCause;
use futures_util::future::try_join_all;
use serde::Serialize;

use crate::output::Stamp;
use crate::output::text::{count, task_label};

/// How many waiting tasks `status` names.
const MAX_LISTED_WAITS: usize = 3;

#[derive(Clone, Debug, Serialize)]
pub struct WaitView {
    pub(super) step: String,
    kind: &'static str,
    /// The approval's short ID.
    pub approval: Option<String>,
    /// How many subtasks the step has, including the finished ones.
    subtasks: Option<usize>,
    /// When a sleep ends.
    until: Option<Stamp>,
    /// How many other waits are open beside it.
    others: u32,
}

impl WaitView {
    pub(crate) fn from_task(task: &Task) -> Option<Self> {
        let wait = task.facts().wait()?;
        Some(Self {
            others: wait.others,
            ..Self::new(wait.step, wait.cause, task.next_attempt_at.map(Stamp))
        })
    }

    pub(super) fn new(step: String, cause: WaitCause, until: Option<Stamp>) -> Self {
        let mut view = Self {
            kind: cause.word(),
            step,
            approval: None,
            subtasks: None,
            until: None,
            others: 0,
        };

        match cause {
            WaitCause::Approval(id) => view.approval = Some(id),
            WaitCause::Subtasks(number) => view.subtasks = Some(number),
            WaitCause::Sleep => view.until = until,
            _ => {}
        }
        view
    }

    /// Like [`Self::describe`], but also counts the other open waits.
    pub(super) fn summarize(&self) -> String {
        match self.others {
            0 => self.describe(),
            others => format!("{} and {others} more", self.describe()),
        }
    }

    /// Returns the words that follow "waits for".
    pub fn describe(&self) -> String {
        if let Some(id) = &self.approval {
            return format!("approval {id}");
        }
        if let Some(number) = self.subtasks {
            return count(number as u64, "subtask");
        }
        if self.kind == WaitCause::Message.word() {
            return format!("a message ({})", self.step);
        }
        format!("a timer ({})", self.until.unwrap_or_else(Stamp::now).ahead())
    }
}

/// Adds how long a wait has lasted, once that's worth saying.
pub(super) fn with_duration(wait: String, since: Option<Stamp>) -> String {
    match since.and_then(Stamp::so_far) {
        Some(duration) => format!("{wait}, {duration} so far"),
        None => wait,
    }
}

/// Says what the first few of these scheduled tasks are waiting for, with a line for each.
pub async fn describe_waits(store: &Store, scheduled: Vec<Task>) -> Result<Vec<String>> {
    let (mut waiting, delayed): (Vec<_>, Vec<_>) =
        scheduled.into_iter().partition(|task| task.facts().wait().is_some());
    // The inbox already has the tasks that are waiting for an approval.
    waiting.retain(|task| WaitView::from_task(task).is_some_and(|wait| wait.approval.is_none()));

    let (mut lines, handlers) =
        tokio::try_join!(biased; describe_delays(store, delayed), describe_handler_waits(store, &waiting))?;
    lines.extend(handlers);
    Ok(lines)
}

/// Describes the oldest of the retries and snoozed tasks that hold up their groups.
async fn describe_delays(store: &Store, mut tasks: Vec<Task>) -> Result<Vec<String>> {
    tasks.retain(|task| task.facts().group().is_some());
    tasks.sort_by_key(|task| task.created_at);

    let describe = async |task: &Task| -> Result<Option<String>> {
        let label = task_label(&task.key, &task.title);
        let next_run = task.next_attempt_at.map_or_else(Stamp::now, Stamp).ahead();
        let line = with_duration(
            format!("{label} for its next run ({next_run})"),
            Some(Stamp(task.created_at)),
        );
        let group = find_held_up_group(store, task).await?;
        Ok(group.map(|group| format!("{line}; the rest of {group} is behind it")))
    };

    let lines = try_join_all(tasks.iter().take(MAX_LISTED_WAITS).map(describe)).await?;
    Ok(lines.into_iter().flatten().collect())
}

async fn describe_handler_waits(store: &Store, tasks: &[Task]) -> Result<Vec<String>> {
    let describe = async |task: &Task| -> Result<String> {
        let wait = WaitView::from_task(task)
            .map(|wait| wait.summarize())
            .unwrap_or_default();
        let (since, held_up) = tokio::try_join!(biased; store.wait_start(task), find_held_up_group(store, task))?;

        let line = with_duration(
            format!("{} for {wait}", task_label(&task.key, &task.title)),
            since.map(Stamp),
        );
        Ok(match held_up {
            Some(group) => format!("{line}; the rest of {group} is behind it"),
            None => line,
        })
    };

    let mut lines = try_join_all(tasks.iter().take(MAX_LISTED_WAITS).map(describe)).await?;
    if tasks.len() > lines.len() {
        lines.push(format!(
            "{} more   agentcoord tasks --status waiting",
            tasks.len() - lines.len()
        ));
    }
    Ok(lines)
}

/// Returns a waiting task's group, if the task keeps its place there while others are in line.
async fn find_held_up_group(store: &Store, task: &TaskRecord) -> Result<Option<String>> {
    match task.membership.clone() {
        Some(member) if member.is_ordered() && store.has_line(&member.group).await? => Ok(Some(member.group)),
        _ => Ok(None),
    }
}
