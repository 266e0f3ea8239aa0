//! A task's saved steps and subtasks, as `tasks show` lists them.

use std::collections::BTreeMap;
use std::time::Duration;

use agentcoord::backend::Store;
use agentcoord::core::approval::ApprovalStatus;
use agentcoord::core::boxed;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::json::JsonText;
use agentcoord::core::task::{Task, TaskStatus};
use agentcoord::core::time::NEVER;
use agentcoord::monitoring::attention::detect_hang;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord::workflow::{SavedStep, StepKind, WaitCause};
use agentcoord::{Error, Result};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::duration::millis;
use agentcoord_util::text::shorten_title;
use serde::Serialize;

use super::details::print_section;
use super::values::{MessageView, print_unread, shorten_result, shorten_text};
use super::{TaskView, WaitView, status_tone};
use crate::output::grid::RowKind;
use crate::output::reply::{ModelReply, Tokens, sum_tokens};
use crate::output::text::{brief_list, count};
use crate::output::{Grid, Label, Page, Stamp, Tone, ago};

/// How many steps, and how many subtasks, are listed without `--all`.
const MAX_LISTED_ROWS: usize = 20;
/// Any more open waits are only in the table of steps.
const MAX_NAMED_WAITS: usize = 4;

#[derive(Clone, Debug, Default, Serialize)]
pub struct WorkflowView {
    /// The step or wait that the task's error came from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) error_step: Option<String>,
    /// The file and line that raised it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) error_location: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) running_step: Option<String>,
    /// When a hung handler last made progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    hung_since: Option<Stamp>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) saved_steps: Vec<StepView>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unread_messages: Vec<MessageView>,
    /// The latest steps whose failures the handler has caught, and later runs replay.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    failed_steps: Vec<String>,
    /// The handler's likely mistakes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    /// How many attempts don't count, because their steps have succeeded since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) refunded_attempts: Option<u32>,
    /// What the models' replies among its steps have used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tokens: Option<Tokens>,
    #[serde(skip)]
    max_rows: usize,
    /// Whether to leave out the table of steps, but not their subtasks.
    #[serde(skip)]
    pub(super) hides_steps: bool,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct StepView {
    pub(super) name: String,
    #[serde(rename = "kind")]
    method: &'static str,
    /// When it finished or, if it hasn't, when it began.
    pub(super) saved_at: Stamp,
    #[serde(skip)]
    pub(super) took: u64,
    #[serde(skip)]
    pub(super) step_kind: StepKind,
    /// Whether the handler has got past it.
    pub(super) finished: bool,
    /// Whether it's a wait that the handler has dropped.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    withdrawn: bool,
    /// How many milliseconds it had been open by then.
    #[serde(skip)]
    pub(super) withdrawn_after: Option<u64>,
    /// The topic of a wait for a message.
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<String>,
    /// What its function returned, or the message that it received.
    pub(super) result: Option<JsonText>,
    pub(super) approval: Option<RequestView>,
    subtasks: Vec<SubtaskView>,
    /// When an unfinished sleep ends, or a wait for subtasks times out.
    until: Option<Stamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tokens: Option<Tokens>,
    /// The start of what the model said, if the result is a model's reply.
    #[serde(skip)]
    said: Option<String>,
}

/// `status` is `None` if the approval has been pruned.
#[derive(Clone, Debug, Serialize)]
pub(super) struct RequestView {
    pub(super) id: String,
    pub(super) status: Option<ApprovalStatus>,
}

/// A subtask that has been pruned only has its ID.
#[derive(Clone, Debug, Serialize)]
struct SubtaskView {
    id: String,
    title: Option<String>,
    status: Option<TaskStatus>,
    #[serde(skip)]
    state: Option<TaskState>,
}

impl WorkflowView {
    #[boxed]
    pub async fn read(store: &Store, task: &Task, lists_all: bool, stuck_after: Duration) -> Result<WorkflowView> {
        let steps = store.saved_steps(&task.id).await?;
        let replies = Vec::from_iter(steps.iter().map(ModelReply::from_step));
        let tokens = sum_tokens(&steps, &replies);

        let mut saved_steps = Vec::new();
        for (step, reply) in steps.into_iter().zip(replies) {
            saved_steps.push(StepView::read(store, step, reply).await?);
        }

        let max_rows = if lists_all { usize::MAX } else { MAX_LISTED_ROWS };
        let log = store.call_log(&task.id).await?;
        let site = log.failure_site(task);
        let unread = store.unread_messages(&task.id).await?;
        Ok(Self {
            error_step: site.step,
            error_location: site.location,
            running_step: store.running_step(task).await?,
            hung_since: read_hung_since(store, task, millis(stuck_after)).await?,
            saved_steps,
            warnings: log.list_warnings(task, unread.len()),
            unread_messages: unread.into_iter().map(MessageView::from).collect(),
            failed_steps: log.failed_steps,
            refunded_attempts: Some(log.refunded_attempts).filter(|count| *count > 0),
            tokens,
            max_rows,
            hides_steps: false,
        })
    }

    pub(super) fn print(&self, task: &TaskView, page: &mut Page) {
        if let Some(since) = self.hung_since {
            page.gap();
            page.toned(
                Tone::Bad,
                format!("Its handler seems hung. It last made progress {}.", ago(since)),
            );
            page.hint("To run it again", &format!("agentcoord tasks release {}", task.id));
        }
        if !self.warnings.is_empty() {
            print_section("warnings", &self.warnings.join("\n"), page);
        }

        let show_all = format!("agentcoord tasks show {} --all", task.id);
        self.print_steps(task, &show_all, page);
        self.print_subtasks(&show_all, page);
        print_unread(&self.unread_messages, self.max_rows, page);
        if !self.failed_steps.is_empty() {
            print_section("saved failures", &self.failed_steps.join(", "), page);
        }
    }

    /// Says what else a waiting task is waiting for, apart from its first wait.
    pub(super) fn describe_other_waits(&self, first: &WaitView) -> Option<String> {
        let others = self
            .saved_steps
            .iter()
            .filter(|step| step.is_open() && step.name != first.step);
        let others = Vec::from_iter(others.map(|step| step.to_wait().describe()));
        (!others.is_empty()).then(|| brief_list(&others, MAX_NAMED_WAITS))
    }

    fn print_steps(&self, task: &TaskView, show_all: &str, page: &mut Page) {
        if self.saved_steps.is_empty() || self.hides_steps {
            return;
        }

        // An open wait is always listed, however long ago it began.
        let first_listed = self.saved_steps.len().saturating_sub(self.max_rows);
        let (mut earlier, mut latest) = (Vec::new(), Vec::new());
        for (position, step) in self.saved_steps.iter().enumerate() {
            if position < first_listed && !step.is_open() {
                earlier.push(step);
            } else {
                latest.push(step);
            }
        }

        page.gap();
        page.line("saved steps");
        page.fold(build_step_grid(&earlier, task), "earlier step", show_all);
        page.excerpt(build_step_grid(&latest, task), usize::MAX);
        if let Some(step) = latest.iter().rfind(|step| step.is_shortened()) {
            let command = format!("agentcoord tasks show {} --step {}", task.id, shell_quote(&step.name));
            page.command_hint("To see a whole result", &command);
        }
        if let Some(id) = task.wait.as_ref().and_then(|wait| wait.approval.as_ref()) {
            page.hint("To see the request", &format!("agentcoord approvals show {id}"));
        }
    }

    fn print_subtasks(&self, show_all: &str, page: &mut Page) {
        let mut subtasks: Vec<_> = self.saved_steps.iter().flat_map(|step| &step.subtasks).collect();
        if subtasks.is_empty() {
            return;
        }

        // The list may be cut short, so it starts with the failures, and then the subtasks that hold up the task.
        subtasks.sort_by_key(|subtask| {
            let has_failed = matches!(subtask.state, Some(TaskState::Failed | TaskState::Dead));
            (!has_failed, subtask.state.unwrap_or(TaskState::Done))
        });
        let (first, rest) = subtasks.split_at(subtasks.len().min(self.max_rows));

        page.gap();
        page.line("subtasks");
        page.excerpt(build_subtask_grid(first), usize::MAX);
        page.fold(build_subtask_grid(rest), "more subtask", show_all);
    }
}

impl StepView {
    async fn read(store: &Store, step: SavedStep, reply: ModelReply) -> Result<Self> {
        let mut view = Self {
            name: step.name.clone(),
            method: step.kind.word(),
            saved_at: Stamp(step.saved_at),
            took: step.took,
            step_kind: step.kind,
            finished: step.value.is_some(),
            withdrawn: step.withdrawn_after.is_some(),
            withdrawn_after: step.withdrawn_after,
            topic: step.topic.clone(),
            result: None,
            approval: None,
            subtasks: Vec::new(),
            until: None,
            tokens: reply.tokens,
            said: reply.text.as_deref().map(shorten_text),
        };

        match step.kind {
            StepKind::Step { .. } => view.result = step.value.as_deref().map(JsonText::parse_or_quote),
            // It was withdrawn before it could ask.
            StepKind::Approval if step.targets.is_empty() => {}
            StepKind::Approval => view.approval = Some(read_request(store, step.targets.concat()).await?),
            StepKind::Subtasks { .. } => view.subtasks = read_subtasks(store, step.targets).await?,
            _ => view.result = step.message().map(JsonText::parse_or_quote),
        }
        if view.is_open() && step.until < NEVER {
            let (_, clock) = store.now().await?;
            view.until = Some(Stamp(clock.wall_at(step.until)));
        }
        Ok(view)
    }

    pub(super) fn is_open(&self) -> bool {
        !self.finished && !self.withdrawn
    }

    fn to_wait(&self) -> WaitView {
        let cause = match (&self.approval, self.step_kind) {
            (Some(request), _) => WaitCause::Approval(request.id.clone()),
            (None, StepKind::Subtasks { .. }) => WaitCause::Subtasks(self.subtasks.len()),
            (None, StepKind::Receive { .. }) => WaitCause::Message,
            (None, _) => WaitCause::Sleep,
        };
        WaitView::new(self.name.clone(), cause, self.until)
    }

    fn is_shortened(&self) -> bool {
        self.said.is_some() || self.describe_result().ends_with('…')
    }

    pub(super) fn describe_result(&self) -> String {
        if self.withdrawn {
            return "withdrawn".to_owned();
        }
        if let Some(said) = &self.said {
            return said.clone();
        }
        if let Some(result) = &self.result {
            return shorten_result(result);
        }
        if let Some(RequestView { id, status }) = &self.approval {
            return format!("approval {id}: {}", status.map_or("pruned", ApprovalStatus::word));
        }

        let topic = self
            .topic
            .as_ref()
            .map(|topic| format!(" on the topic {topic}"))
            .unwrap_or_default();
        match (self.method, self.until) {
            ("receive", Some(until)) => format!("waits for a message{topic} until {}", until.local()),
            ("receive", None) if self.finished => "no message arrived in time".to_owned(),
            ("receive", None) => format!("waits for a message{topic}"),
            ("subtasks", _) => summarize_subtasks(&self.subtasks),
            (_, Some(until)) => format!("sleep until {}", until.local()),
            (_, None) => "slept".to_owned(),
        }
    }
}

async fn read_hung_since(store: &Store, task: &Task, threshold: u64) -> Result<Option<Stamp>> {
    let Some(agent) = task.agent.as_ref().filter(|_| task.session.is_some()) else {
        return Ok(None);
    };
    let Some(suspect) = detect_hang(&store.agents().find(agent).await?, threshold) else {
        return Ok(None);
    };
    let hung = store.hung_tasks(&suspect, threshold).await?;
    Ok(hung
        .iter()
        .find(|hung| hung.key == task.key)
        .map(|hung| Stamp(hung.last_progress)))
}

async fn read_request(store: &Store, id: String) -> Result<RequestView> {
    let status = match store.approvals().find(&IdPrefix::parse("approval", &id)?).await {
        Ok(approval) => Some(approval.status),
        Err(Error::NotFound { .. }) => None,
        Err(error) => return Err(error),
    };
    Ok(RequestView { id, status })
}

async fn read_subtasks(store: &Store, ids: Vec<String>) -> Result<Vec<SubtaskView>> {
    let records = store.task_records(&ids).await?;
    let views = ids.into_iter().zip(records).map(|(id, task)| SubtaskView {
        id,
        state: task.as_ref().map(TaskState::of),
        status: task.as_ref().map(|task| task.status),
        title: task.map(|task| task.title),
    });
    Ok(views.collect())
}

/// Counts subtasks by state, as in `8 subtasks: 3 active, 5 done`.
fn summarize_subtasks(subtasks: &[SubtaskView]) -> String {
    if subtasks.is_empty() {
        return "no subtasks".to_owned();
    }

    let mut numbers = BTreeMap::new();
    for subtask in subtasks {
        *numbers.entry(subtask.state).or_insert(0) += 1;
    }
    let parts: Vec<String> = numbers
        .into_iter()
        .map(|(state, number)| format!("{number} {}", name_state(state)))
        .collect();
    format!("{}: {}", count(subtasks.len() as u64, "subtask"), parts.join(", "))
}

fn name_state(state: Option<TaskState>) -> &'static str {
    state.map_or("pruned", TaskState::word)
}

fn build_step_grid(steps: &[&StepView], task: &TaskView) -> Grid {
    let mut grid = Grid::new(["STEP", "SAVED", "TOKENS", "RESULT"]).prose(["STEP", "RESULT"]);

    for step in steps {
        let is_awaited = task.wait.is_some() && step.is_open();
        let tone = if is_awaited { Tone::Warn } else { Tone::Plain };

        let tokens = step.tokens.map(Tokens::describe_briefly).unwrap_or_default();
        let row = grid.row(
            tone,
            [step.name.clone(), ago(step.saved_at), tokens, step.describe_result()],
        );
        if let Some(RequestView {
            id,
            status: Some(status),
        }) = &step.approval
        {
            row.about(RowKind::Approval, id, status.word());
        }
    }
    grid
}

fn build_subtask_grid(subtasks: &[&SubtaskView]) -> Grid {
    let mut grid = Grid::new([Label::Id("ID"), Label::Plain("STATUS"), Label::Title("TITLE")]);

    for subtask in subtasks {
        let title = shorten_title(subtask.title.as_deref().unwrap_or_default());
        let cells = [&subtask.id, name_state(subtask.state), title].map(str::to_owned);

        let row = grid.row(subtask.status.map_or(Tone::Faint, status_tone), cells);
        if let Some(status) = subtask.status {
            row.about(RowKind::Task, &subtask.id, status.word());
        }
    }
    grid
}
