//! Replays waiting submissions on top of each other.

use agentcoord_check::Recipe;
use agentcoord_git::CommitId;

use crate::context::LandContext;
use crate::error::Result;
use crate::history::{LandedCommits, Lineage, RemovedCommits, Replay, Replayed, Series, replay};
use crate::queue::MAX_BATCH;
use crate::submission::{Event, LandingFailure, State, Submission, Withdrawal};

/// A submission on top of those before it.
#[derive(Debug)]
pub(super) struct Stacked {
    pub(super) submission: Submission,
    pub(super) series: Series,
    pub(super) replayed: Replayed,
    pub(super) recipe: Recipe,
    /// Identifies the check of this tree.
    pub(super) key: String,
}

/// Lists the other submissions that may share a check with `own`, in the order to try them.
pub(super) fn find_companions(context: LandContext<'_>, own: &Submission) -> Result<Vec<Submission>> {
    let contents = context.queue.read()?;
    let mut companions = Vec::new();

    for other in &contents.submissions {
        let is_alike = other.id != own.id && own.can_share_check_with(other);
        let is_waiting = other.state.is_waiting() && other.review.is_none() && other.obstacle.is_none();
        let is_ready = is_alike && is_waiting && context.queue.has_worker(&other.id);
        if is_ready && contents.find_reservation(&context.checkout.git, other)?.is_none() {
            companions.push(other.clone());
        }
    }
    // A resolved conflict goes first, so that the target doesn't move under it again.
    companions.sort_by_key(|other| std::cmp::Reverse(other.conflicts > 0));
    Ok(companions)
}

/// Stacks `own` and as many companions as fit on `base`. If `own` can't go there, this returns the event that ends it.
pub(super) fn build_stack(
    context: LandContext<'_>,
    own: &Submission,
    companions: Vec<Submission>,
    base: &CommitId,
) -> Result<Result<Vec<Stacked>, Event>> {
    let git = &context.checkout.git;
    let upstream = own.target.upstream(git)?;
    let mut records = LandedCommits::load(git)?;
    let removed = RemovedCommits::load(git, &own.target, base)?;

    let mut stack: Vec<Stacked> = Vec::new();
    for submission in std::iter::once(own.clone()).chain(companions) {
        let onto = stack.last().map_or(base, |below| &below.replayed.commit);
        match stack_on(context, submission, onto, &records, &removed, upstream.as_ref()) {
            Ok(Ok(stacked)) => {
                // A later branch may have been started on top of this one.
                records.assume(stacked.series.ids(), &stacked.replayed.commit);
                stack.push(stacked);
            }
            Ok(Err(event)) if stack.is_empty() => return Ok(Err(event)),
            Err(error) if stack.is_empty() => return Err(error),
            // A companion's own worker reports its problem, if it still has one by then.
            Ok(Err(_)) | Err(_) => {}
        }
        if stack.len() == MAX_BATCH {
            break;
        }
    }
    Ok(Ok(stack))
}

/// Like [`replay_on`], but also finds the commands that check the result.
fn stack_on(
    context: LandContext<'_>,
    submission: Submission,
    onto: &CommitId,
    records: &LandedCommits,
    removed: &RemovedCommits<'_>,
    upstream: Option<&CommitId>,
) -> Result<Result<Stacked, Event>> {
    let (series, replayed) = match replay_on(context, &submission, onto, records, upstream)? {
        Ok(replay) => replay,
        Err(event) => return Ok(Err(event)),
    };

    // The target may have been rewritten while the submission waited.
    if !submission.options.keeps_removed {
        removed.ensure_absent_from(&series, records)?;
    }

    let recipe = context.recipe_for(replayed.tree.as_str())?;
    Ok(Ok(Stacked {
        key: recipe.key_for(&replayed.tree),
        submission,
        series,
        replayed,
        recipe,
    }))
}

/// Replays a submission on a commit. If it can't land there, this returns the event that ends it.
pub(crate) fn replay_on(
    context: LandContext<'_>,
    submission: &Submission,
    onto: &CommitId,
    records: &LandedCommits,
    upstream: Option<&CommitId>,
) -> Result<Result<(Series, Replayed), Event>> {
    let LandContext { checkout, queue, .. } = context;
    if submission.lineage(checkout)? == Lineage::Rewritten {
        return Ok(Err(Event::Fail(LandingFailure::Rewritten)));
    }

    if let Some((trailer, since)) = &submission.options.unique_trailer {
        let search = checkout
            .git
            .command(["rev-list", "-1", "--fixed-strings", "--grep", trailer]);
        if !search.arg(format!("{since}..{onto}")).text()?.is_empty() {
            return Ok(Err(Event::Withdraw(Withdrawal::NothingToLand)));
        }
    }

    // Otherwise a branch on top of one that failed would land the failed commits too, and complete only its own task.
    let series = Series::find(&checkout.git, records, &submission.tip, onto, upstream)?;
    for base in &submission.bases {
        let base = queue.get(base)?;
        if series.contains(&base.tip) {
            return Err(base.stacking_error(base.state == State::Withdrawn(Withdrawal::TaskCancelled)));
        }
    }

    match replay(checkout, &series, &submission.branch, submission.options.for_replay())? {
        Replay::Conflict(paths) => Ok(Err(Event::Fail(LandingFailure::Conflict(paths)))),
        Replay::Done(replayed) if replayed.commit == *onto => Ok(Err(Event::Withdraw(Withdrawal::NothingToLand))),
        Replay::Done(replayed) => Ok(Ok((series, replayed))),
    }
}

/// Chooses the position to check next, given the lowest one that's known to fail. That's the top of the stack
/// at first, and after a failure the middle of the positions below it.
pub(super) fn next_to_check(height: usize, first_failed: Option<usize>) -> usize {
    match first_failed {
        None => height - 1,
        Some(failed) => failed.saturating_sub(1) / 2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bisection_always_checks_below_a_known_failure() {
        assert_eq!(next_to_check(MAX_BATCH, None), MAX_BATCH - 1);
        assert_eq!(
            [1, 2, 3].map(|failed| next_to_check(MAX_BATCH, Some(failed))),
            [0, 0, 1]
        );
    }
}
