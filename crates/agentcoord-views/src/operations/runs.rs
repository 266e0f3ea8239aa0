//! Keeps the records of `team`'s runs in step with what people do to their tasks and plans.

use std::collections::BTreeMap;

use agentcoord::core::board::Mail;
use agentcoord::core::task::{Task, TaskStatus};
use agentcoord::monitoring::attention::{Need, NeedKind};
use agentcoord_git::Checkout;
use agentcoord_plan::TrackedPart;
use agentcoord_system::quote::shell_quote;
use agentcoord_team::{
    Delivery, Fate, RunStanding, RunState, RunWatch, close_review, find_reviewed_branch, has_runs, read_brief_state,
};

use super::landings::Repository;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::needs::Review;
use crate::run_report::RunReport;

pub const REPORT_FILE: &str = "report.md";
const MAX_SUGGESTIONS: usize = 5;

/// Copies the outcomes of tasks into their runs' records, so that they outlast a prune.
pub async fn save_run_outcomes(context: &Context) {
    // Outside a repository, there are no runs.
    let Ok(repository) = Repository::open(context) else {
        return;
    };
    if let Err(error) = agentcoord_team::save_outcomes(repository.land_context(context)).await {
        context.note(&format!("could not update the record of a team's run: {error}"));
    }
}

/// Reads the run that lands its tasks on `branch`.
///
/// # Errors
/// `NOT_FOUND` if this clone has no such run.
pub async fn read_run(context: &Context, branch: &str) -> Result<RunState, CliError> {
    let mut error = CliError::new(
        Exit::NotFound,
        "NOT_FOUND",
        format!("this clone has no run for {branch}"),
    );
    // Outside a repository, there are no runs.
    let Ok(repository) = Repository::open(context) else {
        return Err(error);
    };

    let mut watch = RunWatch::default();
    if let Some(run) = watch.read_run(repository.land_context(context), branch).await? {
        return Ok(run);
    }
    for other in watch
        .read_latest_runs(repository.land_context(context), MAX_SUGGESTIONS)
        .await?
    {
        error = error.next("there's one for", shell_quote(&other.target));
    }
    Err(error)
}

/// Saves a run's report as Markdown, in its directory.
pub fn save_report(context: &Context, run: &RunState) {
    let path = run.dir.join(REPORT_FILE);
    if let Err(error) = std::fs::write(&path, RunReport(run).to_markdown()) {
        context.note(&format!("could not save the report in {}: {error}", path.display()));
    }
}

/// Saves the report again, if the run has stopped on this machine.
pub async fn refresh_report(context: &Context, branch: &str) {
    match read_run(context, branch).await {
        Ok(run) if run.finished_at.is_some() => save_report(context, &run),
        Ok(_) => {}
        Err(error) => tracing::debug!("could not update the saved report: {}", error.message),
    }
}

/// The runs that are waiting for a review, by the IDs of their needs.
pub type Reviews = BTreeMap<String, Review>;

/// Closes the reviews of branches that have been merged or deleted, however that was done. Returns the other needs, and
/// which of those are reviews.
pub(crate) async fn settle_reviews(context: &Context, mut needs: Vec<Need>) -> Result<(Vec<Need>, Reviews), CliError> {
    let mut reviews = Reviews::new();
    if !needs.iter().any(may_be_review) {
        return Ok((needs, reviews));
    }

    for Mail { thread, .. } in context.store().await?.questions().await? {
        let Some(branch) = find_reviewed_branch(&thread) else {
            continue;
        };
        // If this clone doesn't know the run or can't read it, the report says so.
        let run = match Repository::open(context) {
            Ok(repository) => read_brief_state(repository.land_context(context), branch)
                .await
                .unwrap_or_default(),
            Err(_) => None,
        };

        if run.as_ref().is_some_and(|run| !run.awaits_review) {
            close_review(context.connection().await?, branch).await?;
            let is_closed = |need: &Need| may_be_review(need) && need.id == thread.key;
            needs.retain(|need| !is_closed(need));
        } else {
            reviews.insert(thread.key.clone(), describe_review(branch, run.as_ref()));
        }
    }
    Ok((needs, reviews))
}

pub(super) fn describe_review(branch: &str, run: Option<&RunState>) -> Review {
    let name = shell_quote(branch);
    let mut steps = vec![("Review it", format!("agentcoord report {name}"))];
    steps.extend(run.iter().flat_map(|run| RunReport(run).list_next_steps()));
    if run.is_none_or(RunState::takes_feedback) {
        steps.push(("Ask for a change", format!("agentcoord tell {name} MESSAGE")));
    }

    let describe = |run: &RunState| {
        if run.delivery != Delivery::Unmerged || run.list_merged_drops().next().is_some() {
            return RunReport(run).describe_delivery();
        }
        let has_missing_work = run.tasks.iter().any(|task| matches!(task.fate, Fate::Missing { .. }));
        has_missing_work.then(|| RunReport(run).headline())
    };
    Review {
        branch: branch.to_owned(),
        news: run.and_then(describe),
        steps,
    }
}

/// A run asks for its review in a question that comes from AgentCoord itself, rather than from an agent.
fn may_be_review(need: &Need) -> bool {
    need.kind() == NeedKind::Question && need.agent.as_deref() == Some("system")
}

/// Lists the path of each plan that `team` has run, with the tasks of that run.
pub async fn list_tracked_parts(context: &Context) -> Result<BTreeMap<String, Vec<TrackedPart>>, CliError> {
    // Outside a repository, there are no runs.
    let Ok(repository) = Repository::open(context) else {
        return Ok(BTreeMap::new());
    };
    let (plans, errors) = agentcoord_team::list_tracked_parts(repository.land_context(context)).await?;
    for error in errors {
        context.note(&format!("a team's run may be missing or out of date here: {error}"));
    }
    Ok(plans)
}

/// Opens the repository if a team has ever run in it. Most have had none, and this spares them from running git.
fn open_with_runs(context: &Context) -> Option<Repository> {
    let checkout = Checkout::open(&context.settings().root)?;
    has_runs(&checkout.common_dir).then(|| Repository::open(context).ok())?
}

/// Lists the runs that a team is working on, or that have stopped with work left. Any that can't be read get a note.
pub(crate) async fn list_unfinished_runs(context: &Context) -> Vec<RunStanding> {
    let Some(repository) = open_with_runs(context) else {
        return Vec::new();
    };
    let results = agentcoord_team::list_unfinished_runs(repository.land_context(context)).await;

    let mut runs = Vec::new();
    for result in results.unwrap_or_else(|error| vec![Err(error)]) {
        match result {
            Ok(run) => runs.push(run),
            Err(error) => _ = context.note(&format!("a team's run may be missing here: {error}")),
        }
    }
    runs
}

/// Lists the stopped runs that are waiting for a review, newest first.
pub async fn list_waiting_runs(context: &Context) -> Vec<RunState> {
    let Some(repository) = open_with_runs(context) else {
        return Vec::new();
    };
    // These are only reminders, for a command that's about something else.
    let runs = agentcoord_team::list_waiting_runs(repository.land_context(context)).await;
    let runs = runs.unwrap_or_default().into_iter();
    runs.filter(|run| !run.standing.is_running).collect()
}

/// Adds the commands that change a team's finished work, if that's what someone has tried to retry or cancel.
pub(crate) fn point_to_feedback(error: CliError, task: &Task) -> CliError {
    if task.status != TaskStatus::Completed || !task.facts().is_part_of_run() {
        return error;
    }
    let id = &task.key;
    error
        .next("to ask for a change", format!("agentcoord tell {id} MESSAGE"))
        .next("to drop its work", format!("agentcoord tasks cancel {id} --revert"))
}

/// Gives the command that continues a task's run, unless a team is working on that.
pub(crate) async fn note_how_to_continue(context: &Context, task: &Task) {
    let runs = list_unfinished_runs(context).await;
    match runs.iter().find(|run| task.facts().target() == Some(&run.branch)) {
        Some(run) if run.is_listening => {}
        Some(run) => _ = context.note(&format!("the team isn't running; to continue: {}", run.command)),
        None => _ = context.note("if the team has stopped, repeat the command that started it"),
    }
}
