//! `land BRANCH`: lands the branch of a team's run on its base, and cleans up after the run.

use agentcoord_land::{AutoMergeScope, LandContext, LandingFailure, Options, State, describe_outcome};
use agentcoord_system::quote::shell_quote;
use agentcoord_team::{Handover, Landing, PlanOutcome};
use agentcoord_util::text::{summarize, summarize_paths};

use super::args::Args;
use super::view::View;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::land_workers::explain;
use crate::output::live::LiveRow;
use crate::process::Signals;
use crate::run_report::{RunReport, find_run, note_if_outdated};

const MAX_TITLES: usize = 10;

pub(super) async fn land_run(
    context: &Context,
    queue: LandContext<'_>,
    branch: &str,
    args: &Args,
) -> Result<View, CliError> {
    let handover = Handover::open(queue, branch, args.pr).await?;
    let base = &handover.base;
    let report = find_run(context, branch).ok().filter(|_| args.pr);
    if let Some(summary) = &report {
        note_if_outdated(context, summary);
    }
    let options = Options {
        is_squashed: args.squash,
        uses_pull_request: args.pr,
        auto_merge: AutoMergeScope::of(context.settings()),
        description: report.map(|summary| RunReport(&summary).to_markdown()),
        ..Options::default()
    };
    let again = format!("{} {}", options.command(), shell_quote(branch));

    let mut signals = Signals::catch_termination()?;
    let row = (!context.options().quiet)
        .then(|| LiveRow::new(&format!("checking {branch} on top of {base}"), context.options().colour));
    let stop = async { _ = signals.next().await };
    let landing = handover.land(options, args.allow_revert, explain, stop).await;
    drop(row);
    let landing = landing.map_err(|error| adapt_steps_to_run(error.into(), branch))?;

    // Each start of a run merges its base, with an agent's help if that conflicts or fails the check.
    let advise = |error: CliError| {
        let plan = handover.plan().map(shell_quote).unwrap_or_default();
        error
            .next(
                format!("to have an agent bring {branch} up to date, repeat your"),
                format!("agentcoord team {plan}"),
            )
            .next("and then", &again)
            .next(
                "or do it yourself",
                format!("git switch {} && git merge {}", shell_quote(branch), shell_quote(base)),
            )
            .next("and once that's committed", format!("git switch - && {again}"))
    };
    let view = match &landing {
        Landing::Needless => View::nothing(branch.to_owned(), base.clone()),
        Landing::Conflict(paths) => {
            let message = format!(
                "{branch} conflicts with {base} in {}, so nothing has landed",
                summarize_paths(paths)
            );
            return Err(advise(CliError::new(Exit::Conflict, "CONFLICT", message)));
        }
        Landing::Finished(submission) => match &submission.state {
            State::Landed { .. } | State::Failed(LandingFailure::Error(_)) => {
                let view = View::finished(queue.checkout, (**submission).clone(), None, Vec::new());
                view.map_err(|error| adapt_steps_to_run(error, branch))?
            }
            State::Failed(LandingFailure::CheckFailed(failure)) => {
                let error = CliError::check_failed(describe_outcome(submission), &failure.log, &failure.notes);
                if failure.is_target_broken {
                    return Err(error.with_broken_base(base).next("and then", again));
                }
                return Err(advise(error));
            }
            _ => {
                return Err(
                    CliError::new(Exit::Expired, "CANCELLED", describe_outcome(submission)).next("try again", again)
                );
            }
        },
    };

    if let Err(error) = clean_up(context, &handover, branch, &landing).await {
        context.note(&format!(
            "{branch} is in {base}, but cleaning up has failed: {}",
            error.message
        ));
    }
    Ok(view)
}

async fn clean_up(context: &Context, handover: &Handover<'_>, target: &str, landing: &Landing) -> Result<(), CliError> {
    if let Landing::Finished(submission) = landing {
        for note in &submission.notes {
            context.note(note);
        }
    }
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
        context.note(&match find_run(context, target) {
            Ok(_) => format!(
                "deleted {target}; `agentcoord report {}` still has its report",
                shell_quote(target)
            ),
            Err(_) => format!("deleted {target}"),
        });
    }
    if !kept.is_empty() {
        context.note(&format!(
            "these branches stay, because they have work that hasn't landed: {}",
            summarize_paths(&kept)
        ));
    }

    let unfinished = handover.list_unfinished();
    if !unfinished.is_empty() {
        context.note(&format!(
            "these items aren't done, so repeat the command that started the team: {}",
            summarize(unfinished, MAX_TITLES)
        ));
    }
    if !handover.dropped.is_empty() {
        context.note(&format!(
            "the work on these items was taken off {target}, so they aren't done: {}",
            summarize(&handover.dropped, MAX_TITLES)
        ));
    }
    Ok(())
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
            "{path} has changed too much to tell whether these still mean the finished work, so they stay open: {}",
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

/// Adapts the merge queue's next steps, which assume that the branch is checked out. A run's branch isn't.
///
/// This goes by the commands, because the queue stores a failed landing's steps as nothing more than that.
fn adapt_steps_to_run(mut error: CliError, branch: &str) -> CliError {
    // A reset would move whichever branch the person is on.
    error.next.retain(|step| !step.command.starts_with("git reset"));

    for step in &mut error.next {
        if step.command.starts_with("agentcoord land") {
            step.command = format!("{} {}", step.command, shell_quote(branch));
        }
    }
    error
}
