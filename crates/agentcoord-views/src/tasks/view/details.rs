//! Prints a task in full, as `tasks show` and `tasks claim` do.

use agentcoord::core::json::JsonText;
use agentcoord::core::task::TaskStatus;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_util::escape::escape_line;
use agentcoord_util::text::shorten_title;
use serde::Deserialize;

use super::{DependencyView, FailedAttemptView, TaskView};
use crate::output::grid::RowKind;
use crate::output::origin::OriginView;
use crate::output::pause::describe_pauses;
use crate::output::text::{brief_list, join_nonempty};
use crate::output::{Grid, Label, Page, Stamp, Tone, ago};
use crate::tasks::outcome_view::print_outcomes;

/// The maximum number of dependencies or failed attempts to print.
const MAX_LISTED_ROWS: usize = 20;
/// The maximum number of tasks to name that are ahead of this one in its group.
const MAX_LISTED_AHEAD: usize = 3;

/// Who a task is printed for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    Anyone,
    /// The agent that has just claimed the task. It only sees the fields that it needs for the work.
    Claimant,
}

pub fn print_details(task: &TaskView, audience: Audience, page: &mut Page) {
    page.set_state(task.action_state());
    print_fields(task, audience, page);

    let Some(details) = &task.details else { return };
    if let Some(state) = &task.handler_state {
        print_section("state", &state.pretty(), page);
    }
    print_dependencies(&details.dependencies, page);
    if let Some(workflow) = &task.workflow {
        workflow.print(task, page);
    }
    print_failed_attempts(&details.failed_attempts, page);

    if let Some(description) = &details.description {
        print_section("description", description, page);
    }
    if let Some(payload) = &details.payload {
        print_section(page.payload_heading(), &payload.pretty(), page);
    }
    if let Some(arguments) = &details.arguments {
        print_section("arguments", &arguments.pretty(), page);
    }
    if let Some(result) = &details.result {
        print_result(result, page);
    }
    if let Some(error) = &details.result_error {
        print_section("no result", error, page);
    }
    print_dependency_results(task, page);
}

/// Prints the fields that fit on a line each. Those without a value are left out.
fn print_fields(task: &TaskView, audience: Audience, page: &mut Page) {
    let unless_claimant = |text: String| (audience != Audience::Claimant).then_some(text);

    let issue = task.issue.map(|number| match audience {
        Audience::Anyone => format!("#{number}"),
        Audience::Claimant => format!("#{number}   (`commit --done --closes` closes it)"),
    });

    // Start times don't apply once the task has ended, or while it's waiting.
    let (not_before, retry_at) = if task.status.is_final() || task.state == TaskState::Waiting {
        (None, None)
    } else {
        (task.not_before, task.retry_at)
    };
    let not_before = not_before.map(|at| format!("{} ({})", at.rfc3339(), at.ahead()));

    // The claimant only needs to know about attempts if there has been an earlier one.
    let attempt = if task.attempt + task.crashes > 1 {
        Some(describe_attempt(task))
    } else {
        unless_claimant(describe_attempt(task))
    };

    let stranded = task
        .stranded
        .then(|| "no live agent has all required capabilities".to_owned());
    let claimed_by = task.claimed_by.clone();
    let claimed_at = task.claimed_at.map(ago);
    let token = task.token.map(|token| token.to_string());
    // The claimant only needs to know whom to ask.
    let created = match audience {
        Audience::Anyone => format!("{} by {}", ago(task.created_at), task.created_by),
        Audience::Claimant => format!("by {}", task.created_by),
    };

    let waits_for = match &task.wait {
        Some(wait) if wait.approval.is_some() => (Label::Approval("waits for"), Some(wait.describe())),
        Some(wait) => (Label::Plain("waits for"), Some(wait.describe())),
        None => (Label::Plain("waits for"), describe_wait(task)),
    };
    // A pause has its own time.
    let waited = waits_for
        .1
        .as_ref()
        .and(task.held_by.waiting_since)
        .and_then(Stamp::so_far);

    let requires = match task.cleanup_of {
        Some(_) => Some("a worker that names its tag".to_owned()),
        None => join_nonempty(&task.requires),
    };

    let pauses = describe_pauses(&task.held_by.pauses);
    let workflow = task.workflow.as_ref();
    let other_waits = workflow.and_then(|workflow| workflow.describe_other_waits(task.wait.as_ref()?));
    page.fields([
        (Label::Id("id"), Some(task.id.clone())),
        (Label::Plain("issue"), issue),
        (Label::Title("title"), Some(task.title.clone())),
        (Label::Status("status"), unless_claimant(task.word.to_owned())),
        (Label::Plain("key"), task.key.clone()),
        (Label::Plain("priority"), unless_claimant(task.priority.to_string())),
        (Label::Plain("tags"), join_nonempty(&task.tags)),
        (Label::Plain("group"), describe_group(task)),
        (Label::Plain("requires"), requires),
        (Label::Plain("touches"), join_nonempty(&task.touches)),
        (Label::Task("subtask of"), task.parent.as_ref().map(OriginView::label)),
        (Label::Task("cleanup of"), task.cleanup_of.clone()),
        waits_for,
        (Label::Plain("and for"), other_waits),
        (Label::Plain("waited"), waited),
        (Label::Plain("paused"), (!pauses.is_empty()).then(|| pauses.join("; "))),
        (Label::Plain("not before"), not_before),
        (Label::Plain("next try"), retry_at.map(Stamp::ahead)),
        (Label::Plain("stranded"), stranded),
        (Label::Agent("claimed by"), claimed_by.and_then(unless_claimant)),
        (Label::Plain("claimed"), claimed_at.and_then(unless_claimant)),
        (Label::Plain("deadline"), task.deadline.map(Stamp::ahead)),
        (Label::Argument("token"), token.and_then(unless_claimant)),
        (Label::Plain("attempt"), attempt),
        (Label::Plain("progress"), describe_progress(task)),
        (
            Label::Plain("note"),
            task.progress.as_ref().and(find_own_note(task)).cloned(),
        ),
        (
            Label::Plain("running"),
            workflow.and_then(|workflow| workflow.running_step.clone()),
        ),
        (Label::Plain("error"), task.error.clone()),
        (
            Label::Plain("failed in"),
            workflow.and_then(|workflow| workflow.error_step.clone()),
        ),
        (
            Label::Plain("raised at"),
            workflow.and_then(|workflow| workflow.error_location.clone()),
        ),
        (
            Label::Plain("tokens"),
            workflow.and_then(|workflow| Some(workflow.tokens?.describe())),
        ),
        (Label::Plain("created"), Some(created)),
        (Label::Plain("ended"), task.completed_at.map(ago)),
    ]);
}

fn describe_group(task: &TaskView) -> Option<String> {
    let name = task.group.clone()?;
    Some(match task.held_by.group_limit {
        Some(limit) => format!("{name} ({limit} at a time)"),
        None => name,
    })
}

fn describe_wait(task: &TaskView) -> Option<String> {
    if task.parked {
        let id = &task.id;
        return Some(format!(
            "a person: `agentcoord tasks retry {id}` continues it, and cancelling runs the cleanup"
        ));
    }
    if let Some(turn) = task.describe_turn() {
        return Some(match (&task.held_by.behind[..], &task.held_by.wait_ahead) {
            ([], _) => turn,
            ([first], Some(wait)) => format!("{turn}, behind {first}, which is {wait}"),
            (ahead, _) => format!("{turn}, behind {}", brief_list(ahead, MAX_LISTED_AHEAD)),
        });
    }

    match (task.waits_for, task.lost) {
        (0, _) => task.held_by.describe(task.status),
        (1, 0) => Some("1 task".to_owned()),
        (1, _) => Some("1 task, which finished without completing".to_owned()),
        (n, 0) => Some(format!("{n} tasks")),
        (n, lost) => Some(format!("{n} tasks, {lost} of which finished without completing")),
    }
}

fn describe_attempt(task: &TaskView) -> String {
    let attempt = match task.workflow.as_ref().and_then(|workflow| workflow.refunded_attempts) {
        Some(refunded) => format!(
            "{} of {}, including {refunded} given back when a failed step later succeeded",
            task.attempt,
            task.max_attempts + refunded
        ),
        // The limit depends on what claims the task next.
        None if task.has_default_attempts && task.attempt == 0 => "0".to_owned(),
        None => format!("{} of {}", task.attempt, task.max_attempts),
    };
    match task.crashes {
        0 => attempt,
        n => format!("{attempt} (not counting {n} in which the worker was lost)"),
    }
}

/// Returns a note such as why it was snoozed. Otherwise, its note only repeats its progress or what it's waiting for.
fn find_own_note(task: &TaskView) -> Option<&String> {
    if task.status.is_final() || task.wait.is_some() || task.hold.is_some() || task.note == task.progress {
        return None;
    }
    task.note.as_ref()
}

fn describe_progress(task: &TaskView) -> Option<String> {
    if task.status.is_final() {
        return None;
    }
    match (task.progress.as_ref().or(find_own_note(task)), task.percent) {
        (Some(note), Some(percent)) => Some(format!("{percent}%  {note}")),
        (None, Some(percent)) => Some(format!("{percent}%")),
        (note, None) => note.cloned(),
    }
}

pub(super) fn print_section(heading: &str, text: &str, page: &mut Page) {
    page.gap();
    page.line(heading);
    page.block(text, 2);
}

/// Prints the result of a landing as a sentence, and any other result as it is.
fn print_result(result: &JsonText, page: &mut Page) {
    match describe_outcome(result) {
        Some(outcome) => {
            page.gap();
            page.line("outcome");
            page.prose(outcome, 2);
        }
        None => print_section("result", &result.pretty(), page),
    }
}

fn print_dependency_results(task: &TaskView, page: &mut Page) {
    let outcomes = task.dependency_results.iter().flatten();
    let with_results: Vec<_> = outcomes.filter(|outcome| outcome.has_returned_result()).collect();
    if !with_results.is_empty() {
        page.gap();
        page.line("dependency results");
        print_outcomes(&with_results, 2, page);
    }
}

/// The result that the merge queue or `team` gives a task.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LandingResult {
    commit: Option<String>,
    summary: Option<String>,
    #[serde(default)]
    unchanged: bool,
    #[serde(rename = "onto")]
    _onto: Option<String>,
}

/// Puts a result into words, if it's a [`LandingResult`].
fn describe_outcome(result: &JsonText) -> Option<String> {
    let result: LandingResult = serde_json::from_str(result.get()).ok()?;
    let outcome = match result.commit {
        Some(commit) => format!("Landed as {commit:.8}."),
        None if result.unchanged => "No change was needed.".to_owned(),
        None => return None,
    };
    let text = format!("{outcome} {}", result.summary.unwrap_or_default());
    Some(text.trim_end().to_owned())
}

/// Prints a task's dependencies, starting with the ones that aren't completed.
fn print_dependencies(all: &[DependencyView], page: &mut Page) {
    if all.is_empty() {
        return;
    }

    page.gap();
    page.line("depends on");
    let is_done = |dependency: &DependencyView| dependency.status == Some(TaskStatus::Completed);
    let (done, open): (Vec<_>, Vec<_>) = all.iter().partition(|dependency| is_done(dependency));
    let mut grid = Grid::new([Label::Id("ID"), Label::Plain("STATUS"), Label::Title("TITLE")]);

    // The list may be truncated, and the open dependencies are the ones that hold up the task.
    for DependencyView { id, title, status } in open.into_iter().chain(done) {
        let state = status.map_or("missing", |status| TaskState::from(status).word());
        let title = shorten_title(title.as_deref().unwrap_or_default());
        let row = grid.row(Tone::Plain, [id, state, title].map(str::to_owned));
        if let Some(status) = status {
            row.about(RowKind::Task, id, status.word());
        }
    }
    page.excerpt(grid, MAX_LISTED_ROWS);
}

/// Prints the most recent attempts that failed or were lost.
fn print_failed_attempts(all: &[FailedAttemptView], page: &mut Page) {
    if all.is_empty() {
        return;
    }

    page.gap();
    page.line("unsuccessful attempts");
    for failed in &all[all.len().saturating_sub(MAX_LISTED_ROWS)..] {
        let by = failed.by.as_deref().unwrap_or("unknown");
        let end = if failed.crashed { "lost" } else { "failed" };
        let reason = escape_line(&failed.reason);
        page.block(
            format!("{}  {end} {} by {by}: {reason}", failed.attempt, ago(failed.at)),
            2,
        );
    }
}
