//! The report on a team's run. The terminal, Markdown and the dashboard all show the same one.

mod concerns;
mod markdown;
mod terminal;

use agentcoord_git::{Checkout, branch_ref};
use agentcoord_system::quote::shell_quote;
use agentcoord_team::{Changes, Summary, TaskState, TaskSummary, list_summaries};
use agentcoord_util::text::summarize;

pub(crate) use self::concerns::{Concern, describe_left_out};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::text::count;

/// How many of the tasks that were done earlier are named.
const MAX_EARLIER: usize = 20;

/// Puts a run's summary into words.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunReport<'a>(pub(crate) &'a Summary);

impl RunReport<'_> {
    /// Counts the tasks in each state, as in `team/plan: 3 done, 1 failed`. It says "done" because people would take
    /// "landed" to mean that the work is on main.
    pub(crate) fn headline(self) -> String {
        let mut counts: Vec<(&str, usize)> = vec![("done", 0)];
        for word in self.0.tasks.iter().map(|task| describe_state(&task.state)) {
            match counts.iter_mut().find(|(known, _)| *known == word) {
                Some((_, number)) => *number += 1,
                None => counts.push((word, 1)),
            }
        }
        let counts: Vec<String> = counts.iter().map(|(word, number)| format!("{number} {word}")).collect();
        format!("{}: {}", self.0.target, counts.join(", "))
    }

    /// Gives the size of the whole branch and the cost, as far as they're known.
    pub(crate) fn totals(self) -> String {
        let mut sentences = Vec::new();
        if let Some(changes) = &self.0.changes {
            let files = count(changes.files.len() as u64, "file");
            sentences.push(format!("{files} changed, {}.", describe_size(changes)));
        }
        sentences.extend(self.describe_cost());
        sentences.join(" ")
    }

    /// Returns `None` if no agent has reported a cost.
    fn describe_cost(self) -> Option<String> {
        let Summary { cost, tasks, .. } = self.0;

        // A run's cost only covers its latest start, but a task's covers them all, so we take the larger figure.
        let for_tasks = tasks.iter().filter_map(|task| task.effort.dollars).reduce(|a, b| a + b);
        let dollars = cost.dollars.into_iter().chain(for_tasks).reduce(f64::max)?;

        let uncounted = summarize(&cost.uncounted, usize::MAX);
        Some(if uncounted.is_empty() {
            format!("Cost: ${dollars:.2}.")
        } else {
            format!("Cost: at least ${dollars:.2}, not counting {uncounted}.")
        })
    }

    /// Says what the run has made of earlier work, and what the plan leaves out on purpose, with a line for each.
    pub(crate) fn list_remarks(self) -> Vec<String> {
        let Summary {
            earlier,
            done_earlier,
            done_again,
            left_out,
            ..
        } = self.0;
        let (cancelled, done): (Vec<_>, Vec<_>) = earlier
            .iter()
            .partition(|one| matches!(one.state, TaskState::Cancelled));
        let cancelled: Vec<&String> = cancelled.iter().map(|one| &one.task.title).collect();
        let mut done: Vec<&String> = done.iter().map(|one| &one.task.title).collect();
        done.retain(|title| !done_earlier.contains(title));
        done.extend(done_earlier);

        let lists = [
            ("Done earlier", done),
            ("Cancelled earlier", cancelled),
            ("Done again", done_again.iter().collect()),
        ];
        let mut remarks = Vec::new();
        for (heading, titles) in lists.into_iter().filter(|(_, titles)| !titles.is_empty()) {
            remarks.push(format!("{heading}: {}", summarize(titles, MAX_EARLIER)));
        }
        for item in left_out.iter().filter(|item| !item.is_required) {
            remarks.extend(describe_left_out(item).into_iter().next());
        }
        remarks
    }

    /// Returns the command that lands the run, if it has anything for its base.
    pub(crate) fn land_command(self) -> Option<String> {
        let has_landings = self
            .0
            .tasks
            .iter()
            .any(|task| matches!(task.state, TaskState::Landed { .. }));
        (has_landings && self.0.base.is_some()).then(|| format!("agentcoord land {}", shell_quote(&self.0.target)))
    }
}

/// The facts about a task that fit into a table, each of which may be empty.
pub(crate) struct TaskFacts {
    pub(crate) state: String,
    pub(crate) commit: String,
    pub(crate) size: String,
    pub(crate) cost: String,
}

impl From<&TaskSummary> for TaskFacts {
    fn from(task: &TaskSummary) -> Self {
        let changes = task.changes.as_ref();
        Self {
            state: match (&task.state, task.effort.fixes) {
                (TaskState::Landed { .. }, 1) => "done after 1 fix".to_owned(),
                (TaskState::Landed { .. }, fixes @ 2..) => format!("done after {fixes} fixes"),
                (TaskState::Unchanged { .. }, _) => "no change".to_owned(),
                (state, _) => describe_state(state).to_owned(),
            },
            commit: changes.map(|changes| changes.to.short().to_owned()).unwrap_or_default(),
            size: changes.map(describe_size).unwrap_or_default(),
            cost: task
                .effort
                .dollars
                .map(|dollars| format!("${dollars:.2}"))
                .unwrap_or_default(),
        }
    }
}

fn describe_size(changes: &Changes) -> String {
    let (added, removed) = changes.count_lines();
    format!("+{added} -{removed}")
}

fn describe_state(state: &TaskState) -> &'static str {
    match state {
        TaskState::Landed { .. } => "done",
        TaskState::Unchanged { .. } => "needed no change",
        TaskState::Missing { .. } => "missing from the branch",
        TaskState::Asking { .. } => "waiting for an answer",
        TaskState::Failed { .. } => "failed",
        TaskState::Cancelled => "cancelled",
        TaskState::Blocked => "blocked",
        TaskState::Lost => "gone from the queue",
        TaskState::Unfinished => "unfinished",
    }
}

/// Lists the latest summary of each run in this clone, newest first.
pub(crate) fn list_runs(context: &Context) -> Vec<Summary> {
    let checkout = Checkout::open(&context.settings().root);
    checkout
        .map(|checkout| list_summaries(&checkout.common_dir))
        .unwrap_or_default()
}

/// Says so if the run's branch has changed since its report was made.
pub(crate) fn note_if_outdated(context: &Context, summary: &Summary) {
    let checkout = Checkout::open(&context.settings().root);
    let tip = checkout.and_then(|checkout| checkout.git.find_commit(&branch_ref(&summary.target)).ok()?);

    if let Some((tip, changes)) = tip.zip(summary.changes.as_ref())
        && tip != changes.to
    {
        context.note(&format!(
            "{} has changed since the run, and the report describes it as it was at {}",
            summary.target,
            changes.to.short()
        ));
    }
}

/// Finds the latest summary of the run that lands its tasks on `branch`.
///
/// # Errors
/// `NOT_FOUND` if no such run has ended in this clone.
pub(crate) fn find_run(context: &Context, branch: &str) -> Result<Summary, CliError> {
    let runs = list_runs(context).into_iter();
    let (found, others): (Vec<Summary>, Vec<Summary>) = runs.partition(|summary| summary.target == branch);

    found.into_iter().next().ok_or_else(|| {
        let hint = "A run writes its report when it stops. If it was killed, repeat the command that started it.";
        let error = CliError::new(
            Exit::NotFound,
            "NOT_FOUND",
            format!("this clone has no report on a run for {branch}"),
        )
        .notes(vec![hint.to_owned()]);
        let suggest = |error: CliError, other: &Summary| error.next("there's one for", shell_quote(&other.target));
        others.iter().fold(error, suggest)
    })
}
