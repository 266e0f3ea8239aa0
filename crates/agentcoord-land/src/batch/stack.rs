//! Replays waiting submissions on top of each other.

use std::ops::ControlFlow;

use agentcoord_check::Recipe;
use agentcoord_git::{CommitId, Git};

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

/// Stacks `own` and as many companions as fit on `base`. If `own` can't go there, this breaks with the event that ends
/// it.
pub(super) fn build_stack(
    context: LandContext<'_>,
    own: &Submission,
    companions: Vec<Submission>,
    base: &CommitId,
) -> Result<ControlFlow<Event, Vec<Stacked>>> {
    let git = &context.checkout.git;
    let mut stacker = Stacker {
        context,
        upstream: own.target.upstream(git)?,
        records: LandedCommits::load(git)?,
        removed: RemovedCommits::load(git, &own.target, base)?,
    };

    let mut stack = match stacker.stack_on(own.clone(), base)? {
        ControlFlow::Continue(bottom) => vec![bottom],
        ControlFlow::Break(event) => return Ok(ControlFlow::Break(event)),
    };

    for companion in companions {
        if stack.len() == MAX_BATCH {
            break;
        }

        // A companion that doesn't fit is left out. Its own worker reports the problem, if it still has one by then.
        let top = &stack[stack.len() - 1].replayed.commit;
        if let Ok(ControlFlow::Continue(stacked)) = stacker.stack_on(companion, top) {
            stack.push(stacked);
        }
    }
    Ok(ControlFlow::Continue(stack))
}

/// What's known about the target while a stack is being built on it.
struct Stacker<'a> {
    context: LandContext<'a>,
    upstream: Option<CommitId>,
    /// The commits that have landed, and those that will land with the stack so far.
    records: LandedCommits,
    removed: RemovedCommits<'a>,
}

impl Stacker<'_> {
    /// Replays a submission on a commit, and finds the commands that check the result. If it can't land there, this
    /// breaks with the event that ends it.
    fn stack_on(&mut self, submission: Submission, onto: &CommitId) -> Result<ControlFlow<Event, Stacked>> {
        let upstream = self.upstream.as_ref();
        let (series, replayed) = match replay_on(self.context, &submission, onto, &self.records, upstream)? {
            ControlFlow::Continue(replay) => replay,
            ControlFlow::Break(event) => return Ok(ControlFlow::Break(event)),
        };

        // The target may have been rewritten while the submission waited.
        if !submission.options.keeps_removed {
            self.removed.ensure_absent_from(&series, &self.records)?;
        }
        let recipe = self.context.recipe_for(replayed.tree.as_str())?;

        // A later branch may have been started on top of this one.
        self.records.assume(series.ids(), &replayed.commit);
        Ok(ControlFlow::Continue(Stacked {
            key: recipe.key_for(&replayed.tree, &self.context.hash_environment()),
            submission,
            series,
            replayed,
            recipe,
        }))
    }
}

/// Replays a submission on a commit. If there's a conflict or nothing to land, for example, this breaks with the event
/// that ends the submission.
pub(crate) fn replay_on(
    context: LandContext<'_>,
    submission: &Submission,
    onto: &CommitId,
    records: &LandedCommits,
    upstream: Option<&CommitId>,
) -> Result<ControlFlow<Event, (Series, Replayed)>> {
    let LandContext { checkout, queue, .. } = context;
    if submission.lineage(checkout)? == Lineage::Rewritten {
        return Ok(ControlFlow::Break(Event::Fail(LandingFailure::Rewritten)));
    }

    if has_unique_trailer_landed(&checkout.git, submission, onto)? {
        return Ok(ControlFlow::Break(Event::Withdraw(Withdrawal::NothingToLand)));
    }

    let series = Series::find(&checkout.git, records, &submission.tip, onto, upstream)?;

    // The submissions that this one was built on have to land first. Otherwise a branch on top of one that failed would
    // land the failed commits too, and complete only its own task.
    for base in &submission.bases {
        let base = queue.get(base)?;
        if series.contains(&base.tip) {
            let is_cancelled = base.state == State::Withdrawn(Withdrawal::TaskCancelled);
            return Err(base.stacking_error(is_cancelled));
        }
    }

    match replay(checkout, &series, &submission.branch, submission.options.for_replay())? {
        Replay::Conflict(paths) => Ok(ControlFlow::Break(Event::Fail(LandingFailure::Conflict(paths)))),
        Replay::Done(replayed) if replayed.commit == *onto => {
            Ok(ControlFlow::Break(Event::Withdraw(Withdrawal::NothingToLand)))
        }
        Replay::Done(replayed) => Ok(ControlFlow::Continue((series, replayed))),
    }
}

/// Returns whether `onto` already has a commit with the trailer that keeps a submission's work from landing twice.
fn has_unique_trailer_landed(git: &Git, submission: &Submission, onto: &CommitId) -> Result<bool> {
    let Some((trailer, since)) = &submission.options.unique_trailer else {
        return Ok(false);
    };

    let search = git.command(["rev-list", "-1", "--fixed-strings", "--grep", trailer]);
    let found = search.arg(format!("{since}..{onto}")).text()?;
    Ok(!found.is_empty())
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
