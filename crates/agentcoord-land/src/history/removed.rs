//! Catches a branch that would bring back commits which someone has taken off the target.
//!
//! After `git commit --amend` or `git reset` on main, the branches that started earlier still have the old commits, and
//! git takes those for their own work. Only the target's reflog knows better.

use std::collections::BTreeMap;

use agentcoord_git::{CommitId, Git, branch_ref};

use super::landed::LandedCommits;
use super::origins::{Origin, list_origins};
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
    /// Each removed commit, with its origin.
    origins: BTreeMap<CommitId, Origin>,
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

    /// Fails if any of the removed commits would land with `series`.
    pub(crate) fn ensure_absent_from(&self, series: &Series, records: &LandedCommits) -> Result<()> {
        match self.find_returning(series, records)? {
            Some(returning) => Err(LandError::RestoresRemoved(Box::new(returning))),
            None => Ok(()),
        }
    }

    /// Like [`Self::ensure_absent_from`] for the branch that's checked out, which may have squashed them into its own
    /// work.
    pub(crate) fn ensure_absent_from_head(&self, series: &Series) -> Result<()> {
        if self.origins.is_empty() {
            return Ok(());
        }

        let records = LandedCommits::load(self.git)?;
        self.ensure_absent_from(series, &records)?;
        match self.find_squashed(series, &records)? {
            Some(returning) => Err(LandError::RestoresRemoved(Box::new(returning))),
            None => Ok(()),
        }
    }

    /// Finds the removed commits that would land with `series`.
    fn find_returning(&self, series: &Series, records: &LandedCommits) -> Result<Option<Returning>> {
        if self.origins.is_empty() {
            return Ok(None);
        }

        let mut newest_removed = None;
        let mut descriptions = Vec::new();
        let mut own = Vec::new();
        for (commit, origin) in self.list_unlanded(series)? {
            if self.is_removed(&commit, &origin, records) {
                descriptions.push(format!("{} {}", commit.short(), origin.subject()));
                newest_removed = Some(commit);
            } else {
                own.push(commit);
            }
        }
        let Some(last) = newest_removed else { return Ok(None) };

        let up_to_last = self.git.rev_list(&last, [self.base])?;
        let is_mixed_with_own_work = up_to_last.iter().any(|commit| own.contains(&commit.id));
        Ok(Some(Returning {
            target: self.target.branch.clone(),
            base: self.base.clone(),
            commits: descriptions,
            last,
            squash: None,
            is_below_own_work: !is_mixed_with_own_work,
        }))
    }

    /// Lists the branch's commits that haven't landed, oldest first. It leaves out those whose patches the target still
    /// has, as after `git pull --rebase` or a new message, because they have only been moved.
    fn list_unlanded(&self, series: &Series) -> Result<Vec<(CommitId, Origin)>> {
        let mut range = format!("{}...{}\n", self.base, series.tip);
        range.extend(series.landed_ids().map(|commit| format!("^{commit}\n")));
        list_origins(self.git, &["--cherry-pick", "--right-only"], range)
    }

    /// Returns whether a commit on a branch is a version of a removed one.
    fn is_removed(&self, commit: &CommitId, origin: &Origin, records: &LandedCommits) -> bool {
        // It may be the removed commit itself, or a rebased copy.
        if self.origins.values().any(|removed| removed == origin) {
            return true;
        }

        // Or it may have landed under another id, and that commit was then removed.
        records
            .list_replacements(commit)
            .any(|new| self.origins.contains_key(new))
    }

    /// Finds removed commits that have been squashed into a commit of `series`, by looking for them in the work that
    /// the squash was made from.
    fn find_squashed(&self, series: &Series, records: &LandedCommits) -> Result<Option<Returning>> {
        for squash in list_squashes(series, &self.git.former_commits("HEAD")?) {
            // Whoever takes a commit off the target and makes it again on a branch means to keep it.
            if self.origins.contains_key(&squash.original) {
                continue;
            }

            let original = Series::find(self.git, records, &squash.original, self.base, None)?;
            let Some(mut returning) = self.find_returning(&original, records)? else {
                continue;
            };
            // If the branch starts from the same files, the target has those changes in other commits.
            if self.starts_from(series, &returning.last)? {
                continue;
            }

            returning.squash = Some(squash);
            return Ok(Some(returning));
        }
        Ok(None)
    }

    /// Returns whether `series` starts from the same files that `commit` has.
    fn starts_from(&self, series: &Series, commit: &CommitId) -> Result<bool> {
        match series.start(self.git)? {
            Some(start) => Ok(self.git.tree_of(&start)? == self.git.tree_of(commit)?),
            None => Ok(false),
        }
    }
}

/// Fails if merging `tip` would bring back commits that were taken off a target, which is now at `base`.
pub fn ensure_nothing_is_restored(git: &Git, target: &Target, base: &CommitId, tip: &CommitId) -> Result<()> {
    let records = LandedCommits::load(git)?;
    let series = Series::find(git, &records, tip, base, None)?;
    RemovedCommits::load(git, target, base)?.ensure_absent_from(&series, &records)
}
