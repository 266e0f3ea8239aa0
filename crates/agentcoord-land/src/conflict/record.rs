//! What we remember about a rebase or merge that we started, from one `land` to the next.

use agentcoord::backend::state_file::{self, DurableFile};
use agentcoord_git::{Checkout, CommitId, Operation, branch_ref};
use agentcoord_system::files;
use serde::{Deserialize, Serialize};

use super::stop::Stop;
use crate::auto_merge::AutoMerge;
use crate::error::{LandError, Result};
use crate::history::LandedCommits;
use crate::submission::Options;

/// Git deletes this file along with the rest of its state, so it can't outlive our rebase and mark someone else's.
const REBASE_MARKER: &str = "rebase-merge/agentcoord";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) branch: String,
    pub(crate) options: Options,
    pub(crate) auto_merged: Vec<AutoMerge>,
    /// The commit that the branch is being rebased onto or merged with.
    pub(super) onto: CommitId,
    /// The commits that are being rebased, oldest first.
    pub(super) commits: Vec<CommitId>,
    /// Identifies the `MERGE_HEAD` file of our merge. It's `None` for a rebase.
    pub(super) merge_head: Option<String>,
    /// What `ORIG_HEAD` and the other side will be, from just before we start git until we've claimed its operation.
    pub(super) starting: Option<[CommitId; 2]>,
    pub(super) stop: Option<Stop>,
}

impl Record {
    pub(crate) fn new(branch: &str, options: Options, auto_merged: Vec<AutoMerge>, onto: CommitId) -> Self {
        Self {
            branch: branch.to_owned(),
            options,
            auto_merged,
            onto,
            commits: Vec::new(),
            merge_head: None,
            starting: None,
            stop: None,
        }
    }

    /// Loads the record if its operation is still open, or the agent has finished it by hand.
    ///
    /// This also brings what's stored up to date: it claims an operation that a killed `land` has started, links the
    /// commits of a rebase that the agent has finished, and removes the record of an operation that was abandoned.
    pub(crate) fn load(checkout: &Checkout) -> Result<Option<Self>> {
        Self::adopt_legacy(checkout)?;
        let Some(mut record) = record_file(checkout).read()? else {
            return Ok(None);
        };

        if record.is_awaiting_claim(checkout)? {
            record.claim_operation(checkout)?;
        }
        if record.is_open(checkout) {
            return Ok(Some(record));
        }

        if !record.is_finished(checkout)? {
            Self::remove(checkout)?;
            return Ok(None);
        }

        // The agent may instead have given up and started over, so only git's own account of the rebase counts.
        let reflog = checkout.git.reflog(&branch_ref(&record.branch))?;
        if let Some(rebased) = record.find_rebased_tip(&reflog) {
            record.link_rebased_commits(checkout, rebased)?;
        }
        Ok(Some(record))
    }

    /// Returns whether we started the operation that's in progress, but were killed before we could claim it.
    fn is_awaiting_claim(&self, checkout: &Checkout) -> Result<bool> {
        let Some([tip, other_side]) = &self.starting else {
            return Ok(false);
        };
        if !is_in_progress_with(checkout, other_side.as_str()) {
            return Ok(false);
        }
        Ok(checkout.git.find_commit("ORIG_HEAD")?.as_ref() == Some(tip))
    }

    /// Returns whether the worktree is on the branch, and the branch now contains `onto`.
    fn is_finished(&self, checkout: &Checkout) -> Result<bool> {
        let git = &checkout.git;
        if git.current_branch()?.as_ref() != Some(&self.branch) {
            return Ok(false);
        }

        // Git may have garbage-collected the commit since.
        if git.find_commit(self.onto.as_str())?.is_none() {
            return Ok(false);
        }
        Ok(git.is_ancestor(&self.onto, &git.resolve("HEAD")?)?)
    }

    /// Finds where our rebase took the branch, in the branch's reflog, which has its newest entry first.
    fn find_rebased_tip<'a>(&self, reflog: &'a [(CommitId, String)]) -> Option<&'a CommitId> {
        let old_tip = self.commits.last()?;

        // A rebase ends with an entry such as `rebase (finish): refs/heads/BRANCH onto COMMIT`. The next older entry
        // says where the branch was before it.
        for ((after, reason), (before, _)) in reflog.iter().zip(reflog.iter().skip(1)) {
            if before == old_tip && reason.starts_with("rebase") && reason.ends_with(self.onto.as_str()) {
                return Some(after);
            }
        }
        None
    }

    /// Records that each old commit lands along with its rebased version, because other branches may be stacked on it.
    pub(super) fn link_rebased_commits(&self, checkout: &Checkout, rebased: &CommitId) -> Result<()> {
        let git = &checkout.git;

        for (old, new) in self.commits.iter().zip(git.rev_list(rebased, [&self.onto])?) {
            // A commit that was dropped isn't going to land. A link for a later one would imply that it has.
            if !git.read_commit(old)?.has_same_origin(&git.read_commit(&new.id)?) {
                break;
            }
            if *old != new.id {
                LandedCommits::record(git, [old], &new.id)?;
            }
        }
        Ok(())
    }

    pub(crate) fn remove(checkout: &Checkout) -> Result<()> {
        Ok(state_file::remove(record_file(checkout).path())?)
    }

    pub(super) fn save(&self, checkout: &Checkout) -> Result<()> {
        checkout.private_dir("")?;
        Ok(record_file(checkout).write(self)?)
    }

    /// Claims the operation that's in progress as ours.
    pub(crate) fn claim_operation(&mut self, checkout: &Checkout) -> Result<()> {
        self.merge_head = identify_merge_head(checkout);
        if self.merge_head.is_none() {
            let marker = checkout.git_dir.join(REBASE_MARKER);
            std::fs::write(&marker, "").map_err(LandError::io("create", &marker))?;
        }

        self.starting = None;
        self.save(checkout)
    }

    /// Returns whether the operation that's in progress is the one we started.
    pub(super) fn is_open(&self, checkout: &Checkout) -> bool {
        match checkout.operation_in_progress() {
            Some(Operation::Rebase) => self.merge_head.is_none() && checkout.git_dir.join(REBASE_MARKER).exists(),
            Some(Operation::Merge) => self.merge_head.is_some() && self.merge_head == identify_merge_head(checkout),
            _ => false,
        }
    }
}

fn record_file(checkout: &Checkout) -> DurableFile<Record> {
    DurableFile::new(checkout.git_dir.join("agentcoord/conflict.json"))
}

/// Identifies the merge that's in progress, if there is one, by its `MERGE_HEAD` file. That includes the file's time,
/// because someone could abort our merge and start their own with the same commit.
fn identify_merge_head(checkout: &Checkout) -> Option<String> {
    let file = checkout.git_dir.join("MERGE_HEAD");
    let commit = std::fs::read_to_string(&file).ok()?;
    Some(format!(
        "{} {:?} {:?}",
        commit.trim(),
        files::id(&file).ok()?,
        file.metadata().ok()?.modified().ok()?
    ))
}

/// Returns whether a rebase onto this commit, or a merge of it, is in progress.
pub(crate) fn is_in_progress_with(checkout: &Checkout, commit: &str) -> bool {
    let names_it =
        |file: &&str| std::fs::read_to_string(checkout.git_dir.join(file)).is_ok_and(|id| id.trim() == commit);
    ["rebase-merge/onto", "MERGE_HEAD"].iter().any(names_it)
}
