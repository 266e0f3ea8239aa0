//! Catches a branch that would bring back commits which someone has taken off the target.
//!
//! After `git commit --amend` or `git reset` on main, the branches that started earlier still have the old commits, and
//! git takes those for their own work. Only the target's reflog knows better.

use std::collections::BTreeMap;

use agentcoord_git::{CommitId, Git, branch_ref};

use super::landed::LandedCommits;
use super::origins::list_origins;
use super::series::Series;
use super::squash::list_squashes;
use crate::error::{LandError, Result, Returning};
use crate::target::Target;

/// The commits that a target once had, but no longer has. There are usually none.
#[derive(Debug)]
pub(crate) struct RemovedCommits<'a> {
    git: &'a Git,
    target: &'a Target,
    base: &'a CommitId,
    /// The origin of each removed commit: its author, date and subject, separated by tabs.
    origins: BTreeMap<CommitId, String>,
}

impl<'a> RemovedCommits<'a> {
    /// `base` is where the target is now.
    pub(crate) fn load(git: &'a Git, target: &'a Target, base: &'a CommitId) -> Result<Self> {
        let local = branch_ref(&target.branch);
        let tracking = target.remote().map(|remote| target.tracking_ref(remote));
        let walk = git.command(["rev-list", "--walk-reflogs", "--ignore-missing", &local]);
        let former_tips = walk.args(&tracking).arg("--").text()?;

        // The removed commits are those that a former tip has, but the target doesn't. It may have moved on since
        // `base` was read, so its current tip is excluded too. With a remote, that's the remote's tip.
        let current_tip = git.resolve(&tracking.unwrap_or(local))?;
        let range = format!("^{base}\n^{current_tip}\n{former_tips}");
        Ok(Self {
            origins: list_origins(git, &[], range)?.into_iter().collect(),
            git,
            target,
            base,
        })
    }

    /// Like [`Self::ensure_absent_from`] for the branch that's checked out, which may have squashed them into its own work.
    pub(crate) fn ensure_absent_from_head(&self, series: &Series) -> Result<()> {
        if self.origins.is_empty() {
            return Ok(());
        }
        let records = LandedCommits::load(self.git)?;
        self.ensure_absent_from(series, &records)?;

        let git = self.git;
        for squash in list_squashes(series, &git.former_commits("HEAD")?) {
            // Whoever takes a commit off the target and makes it again on a branch means to keep it.
            if self.origins.contains_key(&squash.original) {
                continue;
            }

            let original = Series::find(git, &records, &squash.original, self.base, None)?;
            match self.ensure_absent_from(&original, &records) {
                // The target may have the same changes in other commits.
                Err(LandError::RestoresRemoved(returning)) if self.starts_from(series, &returning.last)? => {}
                Err(LandError::RestoresRemoved(mut returning)) => {
                    returning.squash = Some(squash);
                    return Err(LandError::RestoresRemoved(returning));
                }
                result => result?,
            }
        }
        Ok(())
    }

    /// Returns whether `series` starts from the same files that `commit` has.
    fn starts_from(&self, series: &Series, commit: &CommitId) -> Result<bool> {
        match series.start(self.git)? {
            Some(start) => Ok(self.git.tree_of(&start)? == self.git.tree_of(commit)?),
            None => Ok(false),
        }
    }

    /// Fails if any of them would land with `series`. A commit whose patch the target still has, as after
    /// `git pull --rebase` or a new message, has only been moved.
    pub(crate) fn ensure_absent_from(&self, series: &Series, records: &LandedCommits) -> Result<()> {
        if self.origins.is_empty() {
            return Ok(());
        }

        // List the branch's commits that haven't landed, and whose patches the target doesn't have.
        let mut range = format!("{}...{}\n", self.base, series.tip);
        range.extend(series.landed_ids().map(|commit| format!("^{commit}\n")));
        let unlanded = list_origins(self.git, &["--cherry-pick", "--right-only"], range)?;

        // The branch may have a rebased copy of a removed commit, or the commit that once landed as a removed one.
        let is_removed = |(commit, origin): &&(CommitId, String)| {
            self.origins.values().any(|known| known == origin)
                || records
                    .list_replacements(commit)
                    .any(|new| self.origins.contains_key(new))
        };
        let (removed, own): (Vec<_>, Vec<_>) = unlanded.iter().partition(is_removed);
        let Some((last, _)) = removed.last() else { return Ok(()) };

        let below = self.git.rev_list(last, [self.base])?;
        let describe = |(commit, origin): &&(CommitId, String)| {
            let subject = origin.splitn(3, '\t').last().unwrap_or_default();
            format!("{} {subject}", commit.short())
        };
        Err(LandError::RestoresRemoved(Box::new(Returning {
            target: self.target.branch.clone(),
            base: self.base.clone(),
            commits: removed.iter().map(describe).collect(),
            last: last.clone(),
            squash: None,
            is_below_own_work: !own.iter().any(|(own, _)| below.iter().any(|commit| commit.id == *own)),
        })))
    }
}

/// Fails if merging `tip` would bring back commits that were taken off a target, which is now at `base`.
pub fn ensure_nothing_is_restored(git: &Git, target: &Target, base: &CommitId, tip: &CommitId) -> Result<()> {
    let records = LandedCommits::load(git)?;
    let series = Series::find(git, &records, tip, base, None)?;
    RemovedCommits::load(git, target, base)?.ensure_absent_from(&series, &records)
}
