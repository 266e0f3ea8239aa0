//! Records in git which commits have landed under a new id.
//!
//! The ref `refs/agentcoord/landed/OLD-NEW` says that the commit OLD was part of a branch that became NEW. It's written
//! before the target moves, and counts only once the target contains NEW. So a crash can't lose a record, and a
//! landing that never happened leaves one that means nothing. Branch names play no part.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_git::{CommitId, Git};

use crate::error::Result;

const PREFIX: &str = "refs/agentcoord/landed/";
/// With fewer records than this, pruning isn't worth a call to git.
const PRUNE_THRESHOLD: usize = 200;

#[derive(Clone, Debug, Default)]
pub(crate) struct LandedCommits {
    replacements: BTreeMap<CommitId, BTreeSet<CommitId>>,
}

impl LandedCommits {
    pub(crate) fn load(git: &Git) -> Result<Self> {
        let mut landed = Self::default();
        for name in git.list_refs(PREFIX)? {
            let (old, new) = name.trim_start_matches(PREFIX).split_once('-').unwrap_or_default();
            landed.assume([&CommitId::parse(old)?], &CommitId::parse(new)?);
        }
        Ok(landed)
    }

    /// Stores records in the repository.
    pub(crate) fn record<'a>(git: &Git, old: impl IntoIterator<Item = &'a CommitId>, new: &CommitId) -> Result<()> {
        let names: BTreeSet<String> = old.into_iter().map(|old| ref_name(old, new)).collect();
        Ok(git.update_refs(names.into_iter().map(|name| (name, Some(new))))?)
    }

    /// Adds records in memory only, for a branch that's earlier in the same batch.
    pub(crate) fn assume<'a>(&mut self, old: impl IntoIterator<Item = &'a CommitId>, new: &CommitId) {
        for old in old {
            self.replacements.entry(old.clone()).or_default().insert(new.clone());
        }
    }

    /// Lists what a commit has become. That can take several steps, as when it was rebased to resolve a conflict and
    /// then replayed.
    pub(super) fn list_replacements<'a>(&'a self, old: &'a CommitId) -> impl Iterator<Item = &'a CommitId> {
        let mut found = vec![old];
        let mut index = 0;

        while let Some(commit) = found.get(index) {
            for new in self.replacements.get(*commit).into_iter().flatten() {
                if !found.contains(&new) {
                    found.push(new);
                }
            }
            index += 1;
        }
        found.into_iter().skip(1)
    }

    /// Finds the commit in the history of `target` that replaced `old`.
    pub(crate) fn find_replacement(&self, git: &Git, old: &CommitId, target: &CommitId) -> Result<Option<CommitId>> {
        for new in self.list_replacements(old) {
            if git.is_ancestor(new, target)? {
                return Ok(Some(new.clone()));
            }
        }
        Ok(None)
    }

    /// Finds what a commit landed as: itself, or its replacement.
    pub(crate) fn find_landed(&self, git: &Git, commit: &CommitId, target: &CommitId) -> Result<Option<CommitId>> {
        if git.is_ancestor(commit, target)? {
            return Ok(Some(commit.clone()));
        }
        self.find_replacement(git, commit, target)
    }

    /// Deletes the records of commits that git has garbage-collected, since no branch can contain those.
    pub(crate) fn prune(&self, git: &Git) -> Result<()> {
        if self.replacements.len() < PRUNE_THRESHOLD {
            return Ok(());
        }

        let ids: String = self.replacements.keys().map(|old| format!("{old}\n")).collect();
        // In a partial clone, git would try to download each missing commit.
        let report = git
            .with_env("GIT_NO_LAZY_FETCH", "1")
            .command(["cat-file", "--batch-check"])
            .stdin(ids)
            .text()?;
        let missing: BTreeSet<&str> = report
            .lines()
            .filter_map(|line| line.strip_suffix(" missing"))
            .collect();

        let gone = self
            .replacements
            .iter()
            .filter(|(old, _)| missing.contains(old.as_str()));
        Ok(git.update_refs(gone.flat_map(|(old, all)| all.iter().map(move |new| (ref_name(old, new), None))))?)
    }
}

/// Records that `merged` has all the changes of `tip`, as after a squash merge, so that a branch on top of `tip` only
/// lands its own commits.
pub fn record_merge(git: &Git, tip: &CommitId, merged: &CommitId) -> Result<()> {
    let commits = git.rev_list(tip, [merged])?;
    LandedCommits::record(git, commits.iter().map(|commit| &commit.id), merged)
}

/// Returns whether `commit` is in the history of `target`, as it is or as what it has landed as.
pub fn has_landed(git: &Git, commit: &CommitId, target: &CommitId) -> Result<bool> {
    Ok(LandedCommits::load(git)?.find_landed(git, commit, target)?.is_some())
}

fn ref_name(old: &CommitId, new: &CommitId) -> String {
    format!("{PREFIX}{old}-{new}")
}
