//! Replays waiting branches on top of each other.

use agentcoord_check::Recipe;
use agentcoord_git::CommitId;

use super::environment::Environment;
use crate::background::stacking::ensure_own_commits;
use crate::error::{LandError, Result};
use crate::history::{LandedCommits, Replay, Replayed, Series, replay, was_rewritten};
use crate::queue::{Entry, MAX_BATCH, Outcome};

/// A branch on top of those before it.
#[derive(Debug)]
pub(super) struct Stacked {
    pub(super) entry: Entry,
    pub(super) series: Series,
    pub(super) replayed: Replayed,
    pub(super) recipe: Recipe,
    /// Identifies the check of this tree.
    pub(super) key: String,
}

/// Lists the other entries that may share a check with `own`, in the order to try them.
pub(super) fn find_companions(environment: Environment<'_>, own: &Entry) -> Result<Vec<Entry>> {
    let queue = environment.queue;
    let mut others = queue.entries()?;
    others.retain(|other| {
        let is_alike = other.id != own.id && own.can_share_check_with(other);
        is_alike && queue.is_active(other) && !queue.cancel_marker(&other.branch).exists()
    });
    others.sort_by_key(|other| !other.has_resolved_conflict);
    Ok(others)
}

/// Stacks `own` and as many companions as fit on `base`. If `own` can't go there, this returns its outcome instead.
pub(super) fn build_stack(
    environment: Environment<'_>,
    own: Entry,
    companions: Vec<Entry>,
    base: &CommitId,
) -> Result<Result<Vec<Stacked>, Outcome>> {
    let git = &environment.checkout.git;
    let upstream = own.target.upstream(git)?;
    let mut records = LandedCommits::load(git)?;

    let mut stack: Vec<Stacked> = Vec::new();
    for entry in std::iter::once(own).chain(companions) {
        let onto = stack.last().map_or(base, |below| &below.replayed.commit);

        match stack_one(environment, entry, onto, &records, upstream.as_ref()) {
            Ok(Ok(stacked)) => {
                // A later branch may have been started on top of this one.
                records.assume(stacked.series.ids(), &stacked.replayed.commit);
                stack.push(stacked);
            }
            Ok(Err(outcome)) if stack.is_empty() => return Ok(Err(outcome)),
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

fn stack_one(
    environment: Environment<'_>,
    entry: Entry,
    onto: &CommitId,
    records: &LandedCommits,
    upstream: Option<&CommitId>,
) -> Result<Result<Stacked, Outcome>> {
    let git = &environment.checkout.git;
    if was_rewritten(environment.checkout, &entry.branch, &entry.tip, onto)? {
        return Ok(Err(Outcome::Rewritten));
    }

    let series = Series::find(git, records, &entry.tip, onto, upstream)?;
    ensure_own_commits(environment.queue, &entry, &series)?;

    let replayed = match replay(
        environment.checkout,
        &series,
        &entry.branch,
        entry.options.is_squashed,
        entry.options.auto_merge,
    )? {
        Replay::Conflict(paths) => return Ok(Err(Outcome::Conflict(paths))),
        Replay::Done(replayed) if replayed.commit == *onto => return Ok(Err(Outcome::NothingToLand)),
        Replay::Done(replayed) => replayed,
    };

    let recipe = environment
        .project
        .recipe_for(&replayed.tree)
        .ok_or(LandError::NoCheck)?;
    Ok(Ok(Stacked {
        key: recipe.key_for(&replayed.tree),
        entry,
        series,
        replayed,
        recipe,
    }))
}

/// Chooses the position to check next, given the lowest one that's known to fail.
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
