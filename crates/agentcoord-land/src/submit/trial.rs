//! Tries a draft's commits on the target before they're queued, so that the agent hears of a conflict right away.

use std::time::Duration;

use agentcoord_git::{Checkout, CommitId, RepoPath, TreeId};

use super::draft::Draft;
use super::request::Plan;
use super::settings::apply_settings;
use crate::conflict::{self, Conflicts, Record};
use crate::context::LandContext;
use crate::error::{LandError, Result};
use crate::history::{LandedCommits, Lineage, Replay, Series, replay};
use crate::shared_checkout::ensure_not_shared;
use crate::submission::{Event, LandingFailure, Seen, State, Submission, Withdrawal};
use crate::target::Target;
use crate::worker::settle;

/// A rebase that goes through without the agent's help is followed by another attempt. The target could move each time.
const MAX_ATTEMPTS: usize = 5;

/// How HEAD compares with the target.
pub(super) struct Comparison {
    /// Where the target is.
    pub(super) base: CommitId,
    /// The commits from HEAD that the target lacks.
    pub(super) series: Series,
}

/// What a replay of the commits says about a branch.
enum Trial {
    /// The target already has all of its changes.
    NothingToLand,
    /// It can be queued as it is. This is the tree whose settings apply.
    Ready(TreeId),
    /// It has to be rebased first, because these files conflict.
    NeedsRebase(Vec<RepoPath>),
}

impl LandContext<'_> {
    /// Fetches the target, and compares HEAD with it.
    pub(super) fn compare_with_target(self, target: &Target, max_fetch_time: Duration) -> Result<Comparison> {
        let git = &self.checkout.git;
        // The worker fetches again, so a slow remote needn't hold up the command.
        target.fetch_briefly(git, max_fetch_time, &self.time_limit())?;

        let base = target.state(git)?.base;
        let tip = git.resolve("HEAD")?;
        let upstream = target.upstream(git)?;
        let series = Series::find(git, &LandedCommits::load(git)?, &tip, &base, upstream.as_ref())?;
        Ok(Comparison { base, series })
    }

    /// Replays a draft's commits on the target, and starts a rebase if they conflict.
    pub(super) async fn try_on_target(
        self,
        mut draft: Draft,
        mut comparison: Comparison,
        max_fetch_time: Duration,
    ) -> Result<Plan> {
        let branch = draft.submission.branch.clone();
        let is_stacked = has_queued_commits(&draft, &comparison.series);
        let mut bases = self.queue.submissions()?;
        bases.retain(|one| draft.intent.bases.contains(&one.id));

        for _ in 0..MAX_ATTEMPTS {
            set_commits(self.checkout, &mut draft.submission, &comparison.series, &bases)?;

            let trial = run_trial(self.checkout, &draft.submission, &comparison, is_stacked)?;
            // The worker checks this too, but by then a rebase would have made those commits part of the branch.
            if !matches!(trial, Trial::NothingToLand) {
                let Submission { target, tip, .. } = &draft.submission;
                target.ensure_nothing_else_is_published(&self.checkout.git, &comparison.base, tip)?;
            }

            let paths = match trial {
                Trial::NothingToLand => return self.conclude_empty(&branch).await,
                Trial::Ready(tree) => return self.conclude_ready(draft, &tree),
                Trial::NeedsRebase(paths) => paths,
            };
            if let Some(conflicts) = self
                .rebase_submission(&mut draft.submission, &comparison.series)
                .await?
            {
                self.record_conflict(draft, paths).await?;
                return Ok(Plan::Conflict(branch, conflicts));
            }

            // The rebase went through without the agent's help, so try again with the rebased commits.
            comparison = self.compare_with_target(&draft.submission.target, max_fetch_time)?;
        }
        Err(LandError::TargetKeepsMoving(draft.submission.target.branch))
    }

    /// Rebases the branch in the agent's worktree, and returns the conflicts that the agent has to resolve. If there
    /// are none, the rebase is complete, and the submission lists the files that it auto-merged.
    async fn rebase_submission(self, submission: &mut Submission, series: &Series) -> Result<Option<Conflicts>> {
        if self.team.is_none() {
            ensure_not_shared(self).await?;
        }

        let options = submission.options.clone();
        let auto_merged = submission.auto_merged.clone();
        let (record, conflicts) = conflict::begin(self.checkout, series, &submission.branch, options, auto_merged)?;
        if conflicts.is_none() {
            submission.auto_merged = record.auto_merged;
        }
        Ok(conflicts)
    }

    /// Completes a draft that can be queued. Any earlier conflict is over by now.
    fn conclude_ready(self, mut draft: Draft, tree: &TreeId) -> Result<Plan> {
        apply_settings(self, &mut draft, tree)?;
        Record::remove(self.checkout)?;
        Ok(Plan::Submit(Box::new(draft)))
    }

    /// Stores a conflict that kept a branch out of the queue as a failed submission, unless a worker has found it
    /// first.
    async fn record_conflict(self, mut draft: Draft, paths: Vec<RepoPath>) -> Result<()> {
        let is_same = |one: &&Submission| {
            one.tip == draft.submission.tip
                && one.seen != Seen::Shown
                && matches!(one.state, State::Failed(LandingFailure::Conflict(_)))
        };
        if let Some(known) = draft.intent.replaced.iter().find(is_same) {
            return self.queue.mark_seen(&known.id);
        }

        draft.submission.seen = Seen::Shown;
        let failed = draft
            .submit_with(self, Some(Event::Fail(LandingFailure::Conflict(paths))))
            .await?;
        settle(self, &failed.id, Duration::ZERO).await
    }

    /// Withdraws the old versions of a branch that has turned out to add nothing.
    pub(super) async fn conclude_empty(self, branch: &str) -> Result<Plan> {
        Record::remove(self.checkout)?;

        for earlier in self.queue.submissions()? {
            let is_unfinished = earlier.branch == branch && (earlier.state.is_open() || earlier.state.is_failed());
            if is_unfinished && earlier.lineage(self.checkout)? == Lineage::Rewritten {
                self.withdraw(&earlier.id, Withdrawal::NothingToLand).await?;
            }
        }
        Ok(Plan::NothingToLand(branch.to_owned()))
    }
}

/// Replays a branch on the target without touching the worktree, and decides what to do with it.
fn run_trial(checkout: &Checkout, submission: &Submission, comparison: &Comparison, is_stacked: bool) -> Result<Trial> {
    let Submission { branch, options, .. } = submission;
    let Comparison { base, series } = comparison;

    let paths = match replay(checkout, series, branch, options.for_replay())? {
        Replay::Done(replayed) if replayed.commit == *base && !is_stacked => return Ok(Trial::NothingToLand),
        Replay::Done(replayed) => return Ok(Trial::Ready(replayed.tree)),
        Replay::Conflict(paths) => paths,
    };

    // In two cases, the branch is queued despite the conflict, which its worker then reports. A rebase of a stacked
    // branch would rewrite commits that are in the queue. And a team's run ticks off items in its plan file, so a
    // rebase could stop at those edits instead of at the real conflict.
    if is_stacked || edits_plan(checkout, submission, series)? {
        return Ok(Trial::Ready(checkout.git.tree_of(&series.tip)?));
    }
    Ok(Trial::NeedsRebase(paths))
}

/// Returns whether a series contains commits that are in the queue, as a base or as an older version of the draft.
fn has_queued_commits(draft: &Draft, series: &Series) -> bool {
    let is_queued = |one: &Submission| one.state.is_open() && series.contains(&one.tip);
    !draft.intent.bases.is_empty() || draft.intent.replaced.iter().any(is_queued)
}

fn edits_plan(checkout: &Checkout, submission: &Submission, series: &Series) -> Result<bool> {
    match &submission.options.plan {
        Some(plan) => plan.is_edited(&checkout.git, series),
        None => Ok(false),
    }
}

/// Points a submission at the commits of a series. `bases` are the submissions that it's stacked on.
fn set_commits(checkout: &Checkout, submission: &mut Submission, series: &Series, bases: &[Submission]) -> Result<()> {
    submission.commits = if submission.options.is_squashed {
        1
    } else {
        count_own_commits(series, bases)
    };
    submission.tip = series.tip.clone();
    submission.start = series.start(&checkout.git)?;
    Ok(())
}

/// Counts the commits that a series has on top of the submissions that it's stacked on.
fn count_own_commits(series: &Series, bases: &[Submission]) -> usize {
    let newest_first = series.commits.iter().rev();
    newest_first
        .take_while(|commit| !bases.iter().any(|base| base.tip == commit.id))
        .count()
}
