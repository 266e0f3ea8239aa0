//! How tasks appear in command output.

pub mod details;
pub mod highlights;
mod hold;
pub mod one;
pub mod row;
pub mod step;
mod values;
mod wait;
mod workflow;

use agentcoord::core::ids::Token;
use agentcoord::core::json::JsonText;
use agentcoord::core::task::facts::dropped;
use agentcoord::core::task::{Dependency, FailedAttemptRecord, Hold, Task, TaskDetail, TaskStatus};
use agentcoord::monitoring::task_state::TaskState;
use agentcoord::task::TaskOutcome;
use agentcoord_util::text::shorten_title;
use serde::Serialize;

use super::outcome_view::OutcomeView;
use crate::operations::tags::join_tags;
use crate::output::grid::RowKind;
use crate::output::origin::OriginView;
use crate::output::{Grid, Label, Stamp, Tone, ago};

pub use self::hold::HoldView;
pub use self::one::OneTask;
pub use self::wait::{WaitView, describe_waits};
pub use self::workflow::WorkflowView;

/// What people see as the state of a parked task, whose status is `blocked`.
const PARKED: &str = "parked";

#[derive(Clone, Debug, Serialize)]
pub struct TaskView {
    /// The short ID.
    pub id: String,
    /// A one-line title.
    pub title: String,
    pub status: TaskStatus,
    #[serde(skip)]
    state: TaskState,
    /// What people see as its state.
    #[serde(skip)]
    word: &'static str,
    #[serde(skip)]
    is_part_of_run: bool,
    /// Only for the dashboard's list.
    #[serde(skip)]
    payload_start: Option<String>,
    priority: u8,
    tags: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<String>,
    #[serde(skip)]
    hold: Option<Hold>,
    /// Whether it's waiting for a person, because a replay has refused one of its calls.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    parked: bool,
    /// Only for `tasks show`.
    #[serde(flatten)]
    pub(super) held_by: HoldView,
    requires: Vec<String>,
    touches: Vec<String>,
    /// The number of the issue that the task was imported from.
    issue: Option<u32>,
    /// How many of its dependencies haven't completed.
    waits_for: u32,
    /// How many of those have finished without completing.
    lost: u32,
    not_before: Option<Stamp>,
    retry_at: Option<Stamp>,
    attempt: u32,
    max_attempts: u32,
    #[serde(skip)]
    has_default_attempts: bool,
    crashes: u32,
    claimed_by: Option<String>,
    claimed_at: Option<Stamp>,
    deadline: Option<Stamp>,
    /// The claim's fencing token.
    pub token: Option<Token>,
    created_by: String,
    created_at: Stamp,
    completed_at: Option<Stamp>,
    error: Option<String>,
    note: Option<String>,
    /// The last progress note, which lasts through waits and retries.
    #[serde(skip_serializing_if = "Option::is_none")]
    progress: Option<String>,
    percent: Option<u8>,
    /// What its handler has passed to `set_state`. Lists leave it out.
    #[serde(rename = "state", skip_serializing_if = "Option::is_none")]
    handler_state: Option<JsonText>,
    /// True if no live agent has all the required capabilities.
    stranded: bool,
    /// Where its handler has stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    wait: Option<WaitView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) parent: Option<OriginView>,
    /// The task that it cleans up after.
    #[serde(skip_serializing_if = "Option::is_none")]
    cleanup_of: Option<String>,
    /// Only for `tasks show`.
    #[serde(flatten)]
    pub(super) workflow: Option<WorkflowView>,
    #[serde(flatten)]
    details: Option<DetailFields>,
    /// Only for commands that show a task or hand it to an agent.
    #[serde(skip_serializing_if = "Option::is_none")]
    dependency_results: Option<Vec<OutcomeView>>,
    /// The idempotency key that it was added with.
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
}

impl TaskView {
    /// Shows people this word, if there is one, instead of its state in the queue.
    pub(super) fn with_word(mut self, word: Option<&'static str>) -> Self {
        self.word = word.unwrap_or(self.word);
        self
    }

    pub fn with_dependency_results(mut self, outcomes: Vec<TaskOutcome>) -> Self {
        for dependency in self.details.iter_mut().flat_map(|details| &mut details.dependencies) {
            let outcome = outcomes.iter().find(|outcome| outcome.id == dependency.id);
            dependency.title = outcome.and_then(|outcome| outcome.title.clone());
        }

        self.dependency_results = Some(outcomes.into_iter().map(OutcomeView::from).collect());
        self
    }
}

/// Fields that lists leave out.
#[derive(Clone, Debug, Serialize)]
struct DetailFields {
    depends_on: Vec<String>,
    dependencies: Vec<DependencyView>,
    failed_attempts: Vec<FailedAttemptView>,
    description: Option<String>,
    payload: Option<JsonText>,
    #[serde(skip_serializing_if = "Option::is_none")]
    arguments: Option<JsonText>,
    result: Option<JsonText>,
    #[serde(skip_serializing_if = "Option::is_none")]
    result_error: Option<String>,
}

/// A task that this one depends on. `status` is `None` if it no longer exists.
#[derive(Clone, Debug, Serialize)]
struct DependencyView {
    id: String,
    /// Only for commands that show a task or hand it to an agent.
    #[serde(skip_serializing_if = "Option::is_none")]
    title: Option<String>,
    status: Option<TaskStatus>,
}

#[derive(Clone, Debug, Serialize)]
struct FailedAttemptView {
    attempt: u32,
    crashed: bool,
    reason: String,
    at: Stamp,
    by: Option<String>,
}

impl From<FailedAttemptRecord> for FailedAttemptView {
    fn from(failed: FailedAttemptRecord) -> Self {
        Self {
            attempt: failed.attempt,
            crashed: failed.crashed.unwrap_or(false),
            reason: failed.reason,
            at: Stamp(failed.at),
            by: failed.name,
        }
    }
}

impl From<Task> for TaskView {
    fn from(task: Task) -> Self {
        let wait = WaitView::from_task(&task);
        let Task {
            key,
            record: task,
            deadline_at,
            next_attempt_at,
            stranded,
            state,
        } = task;
        // A waiting task's time is usually just an internal check, and never a retry.
        let retry_at = if wait.is_some() {
            None
        } else {
            next_attempt_at.map(Stamp)
        };

        Self {
            state: TaskState::of(&task),
            word: if task.facts().is_dropped() {
                dropped::WORD
            } else if task.facts().is_parked() {
                PARKED
            } else {
                TaskState::of(&task).word()
            },
            is_part_of_run: task.facts().is_part_of_run(),
            payload_start: None,
            parent: task.facts().origin().map(OriginView::from),
            cleanup_of: task.facts().cleanup_of().map(str::to_owned),
            tags: task.tags.clone(),
            group: task.facts().group().map(str::to_owned),
            key: task.facts().own_key().map(str::to_owned),
            hold: task.facts().hold(),
            parked: task.facts().is_parked(),
            held_by: HoldView::default(),
            id: key,
            title: task.title,
            status: task.status,
            priority: task.priority,
            requires: task.requires,
            issue: task.issue.map(|issue| issue.number),
            touches: task.touches.iter().flatten().map(ToString::to_string).collect(),
            waits_for: task.waits_for.unwrap_or(0),
            lost: task.lost.unwrap_or(0),
            not_before: task.not_before.map(Stamp),
            retry_at,
            attempt: task.attempt,
            max_attempts: task.max_attempts,
            has_default_attempts: task.has_default_attempts.is_some(),
            crashes: task.crashes,
            claimed_by: task.name,
            claimed_at: task.claimed_at.map(Stamp),
            deadline: deadline_at.map(Stamp),
            token: task.token,
            created_by: task.created_by,
            created_at: Stamp(task.created_at),
            completed_at: task.completed_at.map(Stamp),
            error: task.error,
            note: task.note,
            progress: task.progress,
            percent: task.percent,
            handler_state: state.as_deref().map(JsonText::parse_or_quote),
            stranded,
            wait,
            workflow: None,
            details: None,
            dependency_results: None,
        }
    }
}

impl From<TaskDetail> for TaskView {
    fn from(detail: TaskDetail) -> Self {
        let to_view = |dependency: Dependency| DependencyView {
            id: dependency.key,
            title: None,
            status: dependency.status,
        };
        let details = DetailFields {
            depends_on: detail
                .depends_on
                .iter()
                .map(|dependency| dependency.key.clone())
                .collect(),
            dependencies: detail.depends_on.into_iter().map(to_view).collect(),
            failed_attempts: detail
                .failed_attempts
                .into_iter()
                .map(FailedAttemptView::from)
                .collect(),
            description: detail.description,
            payload: detail.payload.as_deref().map(JsonText::parse_or_quote),
            arguments: detail.arguments.as_deref().map(JsonText::parse_or_quote),
            result: detail.result.as_deref().map(JsonText::parse_or_quote),
            result_error: detail.result_error,
        };
        Self {
            details: Some(details),
            ..Self::from(detail.task)
        }
    }
}

fn status_tone(status: TaskStatus) -> Tone {
    match status {
        TaskStatus::Failed | TaskStatus::Dead => Tone::Bad,
        TaskStatus::Blocked => Tone::Warn,
        TaskStatus::Completed | TaskStatus::Cancelled => Tone::Faint,
        TaskStatus::Scheduled | TaskStatus::Pending | TaskStatus::Claimed | TaskStatus::InProgress => Tone::Plain,
    }
}

impl TaskView {
    /// Returns its state, plus the number of dependencies that finished without completing.
    fn describe_state(&self) -> String {
        match self.lost {
            0 => self.word.to_owned(),
            n => format!("{}, {n} lost", self.word),
        }
    }

    /// Says what it's waiting for, if it's in a group's line.
    fn describe_turn(&self) -> Option<String> {
        match (&self.group, self.hold) {
            (Some(group), Some(Hold::Group)) => Some(format!("its turn in {group}")),
            _ => None,
        }
    }

    /// Returns the word that determines which actions it's offered.
    fn action_state(&self) -> &'static str {
        if self.parked { PARKED } else { self.status.word() }
    }

    /// Returns the first line of its error, unless it has been running or waiting since.
    fn open_error(&self) -> Option<&str> {
        let is_open = self.parked || matches!(self.state, TaskState::Failed | TaskState::Dead | TaskState::Scheduled);
        self.error.as_ref().filter(|_| is_open)?.lines().next()
    }
}

pub fn build_grid(items: &[TaskView], is_for_terminal: bool) -> Grid {
    let mut grid = Grid::new([
        Label::Id("ID"),
        Label::Plain("STATUS"),
        Label::Priority("PRIO"),
        Label::Title("TITLE"),
        Label::Plain("KEY"),
        Label::Plain("GROUP"),
        Label::Plain("ERROR"),
        Label::Plain("WAITS FOR"),
        Label::Plain("TAGS"),
        Label::Agent("CLAIMED BY"),
        Label::Plain("AGE"),
        Label::Plain("PROGRESS"),
        Label::Plain("ENDED"),
    ]);

    for task in items {
        let percent = if task.status.is_final() { None } else { task.percent };
        // While an agent has the task, what matters is how long it's been working on it.
        let since = task.claimed_at.unwrap_or(task.created_at);
        let title = shorten_title(&task.title);
        let wait = task.wait.as_ref().map(WaitView::summarize);
        let cells = [
            task.id.clone(),
            task.describe_state(),
            task.priority.to_string(),
            task.issue
                .map_or_else(|| title.to_owned(), |number| format!("#{number} {title}")),
            task.key.clone().unwrap_or_default(),
            task.group.clone().unwrap_or_default(),
            task.open_error().unwrap_or_default().to_owned(),
            wait.or_else(|| task.describe_turn()).unwrap_or_default(),
            join_tags(&task.tags, task.is_part_of_run, is_for_terminal),
            task.claimed_by.clone().unwrap_or_default(),
            ago(since),
            percent.map(|percent| format!("{percent}%")).unwrap_or_default(),
            task.completed_at.map(ago).unwrap_or_default(),
        ];

        let tone = match task {
            // A task with a lost dependency will never start on its own.
            TaskView { lost: 1.., .. } => Tone::Bad,
            TaskView { stranded: true, .. } => Tone::Warn,
            _ => status_tone(task.status),
        };
        grid.row(tone, cells)
            .about(RowKind::Task, &task.id, task.action_state());
    }
    grid
}

#[cfg(test)]
mod tests {
    use agentcoord::core::record::TaskRecord;

    use super::*;

    #[test]
    fn claimed_task_shows_the_age_of_its_claim() {
        let hours_ago = |hours: u64| Stamp::now().0 - hours * 3_600_000;
        let cells = |status, claimed_at| {
            let record = TaskRecord {
                status,
                claimed_at,
                created_at: hours_ago(5),
                ..TaskRecord::default()
            };
            let task = Task {
                key: String::new(),
                record,
                deadline_at: None,
                next_attempt_at: None,
                stranded: false,
                state: None,
            };
            build_grid(&[task.into()], false).rows()[0].cells.concat()
        };

        assert!(cells(TaskStatus::Claimed, Some(hours_ago(2))).ends_with("2h ago"));
        assert!(cells(TaskStatus::Pending, None).ends_with("5h ago"));
    }
}
