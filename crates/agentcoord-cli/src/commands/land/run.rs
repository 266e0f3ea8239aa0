//! `land BRANCH`: lands the branch of a team's run on its base, and cleans up after the run.

use agentcoord_land::{AutoMergeScope, LandContext, LandError, LandingFailure, Options, State, describe_outcome};
use agentcoord_system::quote::shell_quote;
use agentcoord_team::{
    Delivery, Fate, Handover, Landing, NextStep, PlanOutcome, RunState, TaskName, TeamError, read_brief_state,
};
use agentcoord_util::text::{summarize, summarize_paths};
use agentcoord_views::context::Context;
use agentcoord_views::error::{Attempt, CliError};
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::runs::{read_run, refresh_report};
use agentcoord_views::run_report::RunReport;

use super::args::Args;
use super::view::View;
use crate::process::Signals;
use crate::terminal::live::LiveRow;

const MAX_TITLES: usize = 10;

/// Takes a run's branch through the merge queue. Once it has landed, this ticks off the plan and deletes the branch.
pub(super) async fn land_run(
    context: &Context,
    queue: LandContext<'_>,
    branch: &str,
    args: &Args,
) -> Result<View, CliError> {
    let flags = args.flags();
    let attempt = Attempt::Run { branch, flags };
    let mut options = Options {
        is_squashed: args.squash,
        uses_pull_request: args.pr,
        keeps_removed: args.keep_removed,
        auto_merge: AutoMergeScope::of(context.settings()),
        ..Options::default()
    };
    let handover = match Handover::open(queue, branch, &options).await {
        Ok(handover) => handover,
        Err(error) => return Err(explain_refusal(queue, attempt, branch, error).await),
    };
    let base = &handover.base;

    // The run's report becomes the pull request's description. A run can land without one.
    if (args.pr || queue.find_last_push(branch)?.is_some())
        && let Ok(mut run) = read_run(context, branch).await
    {
        // Once some of the run has been merged, a pull request only has the rest of its changes.
        if run.delivery != Delivery::Unmerged {
            run.changes = None;
        }
        options.description = Some(RunReport(&run).to_markdown());
    }

    let mut signals = Signals::catch_termination()?;
    let progress_row = if context.options().quiet {
        None
    } else {
        Some(LiveRow::new(
            &format!("checking {branch} on top of {base}"),
            context.options().colour,
        ))
    };
    let stop = async { _ = signals.next().await };
    let explain = |error| attempt.explain_for_queue(error);
    let result = handover.land(options, args.allow_revert, explain, stop).await;
    drop(progress_row);

    let landing = match result {
        Ok(landing) => landing,
        Err(error) => return Err(explain_refusal(queue, attempt, branch, error).await),
    };
    if let Landing::Finished(submission) = &landing {
        for note in &submission.notes {
            context.note(note);
        }
    }
    let view = view_landing(queue, &handover, branch, &landing, &attempt.command()).await?;

    if let Err(error) = clean_up(context, &handover, branch, &landing).await {
        context.note(&format!(
            "{branch} is in {base}, but cleaning up has failed: {}",
            error.message
        ));
    }
    if let Some(command) = find_pull_command(queue, branch).await {
        context.note(&format!("your {base} is behind the remote; to update it:  {command}"));
    }
    Ok(view)
}

/// Returns the command that updates the run's base, if that's behind what the landing has fetched.
async fn find_pull_command(queue: LandContext<'_>, branch: &str) -> Option<String> {
    // This is only advice, so an error mustn't hide the landing's own result.
    read_brief_state(queue, branch).await.ok()??.pull_command
}

async fn explain_refusal(queue: LandContext<'_>, attempt: Attempt<'_>, branch: &str, error: TeamError) -> CliError {
    // A squash that includes the base's unpushed commits makes it diverge, and the usual advice would then conflict.
    if matches!(error, TeamError::Land(LandError::Diverged { .. }))
        && let Ok(Some(run)) = read_brief_state(queue, branch).await
        && let Some(NextStep::Pull(command)) = run.next
    {
        let branch = run.target;
        return CliError::from(TeamError::Unpulled { branch, command }).next("and then", attempt.command());
    }
    attempt.explain_team_error(error)
}

/// Builds the result for a branch that has landed or didn't need to, and an error for any other outcome. `again` is the
/// command that retries the landing.
async fn view_landing(
    queue: LandContext<'_>,
    handover: &Handover<'_>,
    branch: &str,
    landing: &Landing,
    again: &str,
) -> Result<View, CliError> {
    let base = &handover.base;
    let submission = match landing {
        Landing::Needless => return Ok(View::nothing(branch.to_owned(), base.clone())),
        Landing::Conflict(paths) => {
            let message = format!(
                "{branch} conflicts with {base} in {}, so nothing has landed",
                summarize_paths(paths)
            );
            let error = CliError::new(Exit::Conflict, "CONFLICT", message);
            return Err(suggest_merging_base(queue, error, handover, again).await);
        }
        Landing::Finished(submission) => submission,
    };

    match &submission.state {
        // `View::finished` turns a worker's error into the command's.
        State::Landed { .. } | State::Failed(LandingFailure::Error(_)) => {
            View::finished(queue.checkout, (**submission).clone(), None, Vec::new())
        }
        State::Failed(LandingFailure::CheckFailed(failure)) => {
            let error = CliError::check_failed(describe_outcome(submission), &failure.log, &failure.notes);
            if failure.is_target_broken {
                Err(error.with_broken_base(base).next("and then", again))
            } else {
                Err(suggest_merging_base(queue, error, handover, again).await)
            }
        }
        _ => Err(CliError::new(Exit::Expired, "CANCELLED", describe_outcome(submission)).next("try again", again)),
    }
}

/// Adds the two ways of bringing a run's branch up to date with its base.
async fn suggest_merging_base(
    queue: LandContext<'_>,
    mut error: CliError,
    handover: &Handover<'_>,
    again: &str,
) -> CliError {
    let branch = &handover.state.target;
    if let Some(command) = find_pull_command(queue, branch).await {
        error = error.next(format!("first update your {}", handover.base), command);
    }

    // Each start of a run merges its base, with an agent's help if that conflicts or fails the check.
    error
        .next(
            format!("to have an agent bring {branch} up to date"),
            &handover.state.standing.command,
        )
        .next("and then", again)
        .next(
            "or do it yourself",
            format!(
                "git switch {} && git merge {}",
                shell_quote(branch),
                shell_quote(&handover.base)
            ),
        )
        .next("and once that's committed", format!("git switch - && {again}"))
}

async fn clean_up(context: &Context, handover: &Handover<'_>, target: &str, landing: &Landing) -> Result<(), CliError> {
    // This comes first, because the command can be repeated for as long as the branch is there.
    match handover.tick_plan(landing).await {
        Ok(outcome) => describe_plan(context, &outcome),
        Err(error) => {
            context.note(&format!(
                "could not tick your copy of the plan, so run `agentcoord tasks tick`: {error}"
            ));
        }
    }

    let kept = handover.clean_up(landing).await?;
    if !kept.iter().any(|branch| branch == target) {
        context.note(&format!(
            "deleted {target}; `agentcoord report {}` still has its report",
            shell_quote(target)
        ));
    }
    if !kept.is_empty() {
        context.note(&format!(
            "these branches stay, because they have work that hasn't landed: {}",
            summarize_paths(&kept)
        ));
    }

    describe_items(context, &handover.state);
    refresh_report(context, target).await;
    Ok(())
}

/// Names the items that the landing has left open, and the work that it has taken without an item.
fn describe_items(context: &Context, run: &RunState) {
    let list = |test: fn(&Fate) -> bool| -> Vec<&TaskName> {
        let tasks = run.tasks.iter().filter(|task| test(&task.fate));
        tasks.map(|task| &task.name).collect()
    };
    let note = |text: &str, tasks: Vec<&TaskName>| {
        if !tasks.is_empty() {
            context.note(&format!(
                "{text}: {}",
                summarize(tasks.iter().map(|task| &task.title), MAX_TITLES)
            ));
        }
    };

    note(
        "these items aren't done, so repeat the command that started the team, with --retry if any have failed",
        list(Fate::is_unfinished),
    );
    note(
        &format!(
            "the work on these items was taken off {}, so they aren't done",
            run.target
        ),
        list(Fate::is_removed),
    );
    note(
        "the work on these items was changed by hand, so they stay open until you run `agentcoord tasks tick`",
        list(Fate::is_changed_by_hand),
    );
    note(
        "these dropped items had already been merged, so check whether this landing has removed their work, and untick \
         them",
        run.list_merged_drops().map(|task| &task.name).collect(),
    );
    note(
        "this work has landed too, although its item was deleted or reworded",
        run.unplanned.iter().collect(),
    );
}

fn describe_plan(context: &Context, outcome: &PlanOutcome) {
    let path = &outcome.path;
    if outcome.is_ticked_in_place {
        context.note(&format!("ticked the finished items in your copy of {path}"));
    }
    if outcome.is_gone {
        context.note(&format!(
            "{path} is gone; if you've moved it, tick the finished items there yourself"
        ));
    }
    if !outcome.left_open.is_empty() {
        context.note(&format!(
            "{path} has changed too much to tell whether these items still describe the finished work, so they stay \
             open: {}",
            summarize(&outcome.left_open, MAX_TITLES)
        ));
    }
    if let Some(commit) = &outcome.overridden {
        context.note(&format!(
            "kept your wording where someone else had edited the same lines of {path}; `git show {}` has theirs",
            shell_quote(&format!("{}:{path}", commit.short()))
        ));
    }
}
