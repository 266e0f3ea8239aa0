//! The outcomes of tasks, as `tasks wait` and a task's dependency results show them.

use agentcoord::core::json::JsonText;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord::task::{OutcomeKind, TaskOutcome, TaskStatus};
use agentcoord_util::escape::escape_line;
use serde::Serialize;

use crate::operations::tasks::titles::Titles;
use crate::output::Page;
use crate::output::text::task_label;

/// How much of other tasks' results a command prints as text, in total. Each can be megabytes long, and the reader is
/// often a model.
const RESULT_TEXT_CHARS: usize = 20_000;

#[derive(Clone, Debug, Serialize)]
pub struct OutcomeView {
    pub id: String,
    title: Option<String>,
    outcome: &'static str,
    status: Option<TaskStatus>,
    pub(super) result: Option<JsonText>,
    /// Why the task has no result. `None` if it completed, unless its result was too large to store.
    reason: Option<String>,
    /// The dependency that makes the task unreachable.
    pub dependency: Option<String>,
    #[serde(skip)]
    pub is_finished: bool,
}

impl OutcomeView {
    /// Returns whether the task returned a result, even one that was too large to store.
    pub(super) fn has_returned_result(&self) -> bool {
        self.result.is_some() || (self.status == Some(TaskStatus::Completed) && self.reason.is_some())
    }

    /// Names the dependency that makes the task unreachable by its title as well as its ID.
    pub fn name_dependency(&mut self, titles: &Titles) {
        if let Some((id, title)) = self.dependency.as_ref().and_then(|id| titles.get_key_value(id)) {
            let dependency = task_label(id, title);
            self.reason = Some(OutcomeKind::Unreachable { dependency }.to_string());
        }
    }
}

impl From<TaskOutcome> for OutcomeView {
    fn from(outcome: TaskOutcome) -> Self {
        let result_error = outcome.require_whole().err();
        let mut view = Self {
            is_finished: outcome.is_finished(),
            id: outcome.id,
            title: outcome.title,
            outcome: outcome.kind.word(),
            status: None,
            result: None,
            reason: Some(outcome.kind.to_string()),
            dependency: None,
        };

        view.status = match outcome.kind {
            OutcomeKind::Completed { result } => {
                view.reason = result_error.map(|error| error.to_string());
                view.result = result.as_deref().map(JsonText::parse_or_quote);
                Some(TaskStatus::Completed)
            }
            OutcomeKind::Failed { status, reason } => {
                view.reason = Some(reason);
                Some(status)
            }
            OutcomeKind::Unreachable { dependency } => {
                view.dependency = Some(dependency);
                Some(TaskStatus::Blocked)
            }
            OutcomeKind::Cancelled { .. } => Some(TaskStatus::Cancelled),
            OutcomeKind::Unfinished { status } => Some(status),
            OutcomeKind::Pruned => None,
        };
        view
    }
}

/// Prints a line for each task, followed by its result or the reason it has none.
pub fn print_outcomes(outcomes: &[&OutcomeView], indent: usize, page: &mut Page) {
    let results: Vec<String> = outcomes.iter().map(|outcome| result_text(outcome)).collect();
    let limit = fair_share(results.iter().map(|text| text.chars().count()).collect());

    for (outcome, result) in outcomes.iter().zip(results) {
        let title = escape_line(outcome.title.as_deref().unwrap_or_default());
        let state = TaskStatus::parse(outcome.outcome).map_or(outcome.outcome, |status| TaskState::from(status).word());
        let heading = format!("{}  {state}  {title}", outcome.id);
        page.block(heading.trim_end(), indent);

        if let Some(reason) = &outcome.reason {
            page.block(reason, indent + 2);
        } else if let Some((cut, _)) = result.char_indices().nth(limit) {
            let id = &outcome.id;
            let length = result.chars().count();
            page.block(&result[..cut], indent + 2);
            page.block(
                format!("[truncated to {limit} of {length} characters; to see it all: agentcoord tasks show {id}]"),
                indent + 2,
            );
        } else if !result.is_empty() {
            page.block(result, indent + 2);
        }
    }
}

/// Returns a text result as it is, and any other result as JSON.
fn result_text(outcome: &OutcomeView) -> String {
    match &outcome.result {
        None => String::new(),
        Some(result) => result.to_text().unwrap_or_else(|| result.to_string()),
    }
}

/// Returns the highest limit per result that keeps the total within the budget, so that short results stay whole.
fn fair_share(mut lengths: Vec<usize>) -> usize {
    lengths.sort_unstable();

    let mut budget = RESULT_TEXT_CHARS;
    for (index, length) in lengths.iter().enumerate() {
        let share = budget / (lengths.len() - index);
        if *length > share {
            return share;
        }
        budget -= length;
    }
    RESULT_TEXT_CHARS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_results_share_what_the_short_ones_leave() {
        assert_eq!(fair_share(vec![]), RESULT_TEXT_CHARS);
        assert_eq!(fair_share(vec![19_000, 1_000]), RESULT_TEXT_CHARS);
        assert_eq!(fair_share(vec![50_000, 2_000, 30_000]), 9_000);
    }
}
