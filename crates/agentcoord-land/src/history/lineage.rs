//! Finds out what an agent has done to a branch since it submitted it, from ancestry and the reflog.

use agentcoord_git::{Checkout, CommitId, branch_ref};

use crate::error::Result;
use crate::target::Target;

/// How the reflog begins the entries of commands that replace a branch's own commits, or take them back.
const REWRITING_ACTIONS: [&str; 6] = [
    "commit (amend)",
    "rebase",
    "pull",
    "reset: moving to HEAD~",
    "reset: moving to HEAD^",
    "reset: moving to @~",
];

/// What has become of some commits on their branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lineage {
    /// The branch still has them.
    Kept,
    /// They were amended, rebased or taken back, or are being rebased.
    Rewritten,
    /// The branch was deleted or reset to somewhere else, so they may be the only copy of that work.
    Left,
}

impl Lineage {
    /// Looks for the commits from `start` to `tip` on a branch.
    pub(crate) fn find(
        checkout: &Checkout,
        branch: &str,
        tip: &CommitId,
        start: Option<&CommitId>,
        target: &Target,
    ) -> Result<Self> {
        let git = &checkout.git;
        let name = branch_ref(branch);
        if checkout.find_rebase_of(branch).is_some() {
            return Ok(Self::Rewritten);
        }

        let Some(current) = git.find_commit(&name)? else {
            return Ok(Self::Left);
        };
        if current == *tip {
            return Ok(Self::Kept);
        }
        if git.find_commit(tip.as_str())?.is_none() {
            return Ok(Self::Left);
        }
        if git.is_ancestor(tip, &current)? {
            return Ok(Self::Kept);
        }

        let reflog = git.reflog(&name)?;
        let Some(submitted_at) = reflog.iter().position(|(commit, _)| commit == tip) else {
            return Ok(Self::Left);
        };
        let own_commits = git.rev_list(tip, [start.unwrap_or(tip)])?;

        // The step at which the branch lost the commit decides.
        for (commit, reason) in reflog[..submitted_at].iter().rev() {
            if git.is_ancestor(tip, commit)? {
                continue;
            }
            if REWRITING_ACTIONS.iter().any(|action| reason.starts_with(action)) {
                return Ok(Self::Rewritten);
            }

            // A reset to one of its own commits is a partial undo, unless the branch was stacked on that commit and the
            // target has it by now.
            let is_partial_undo = own_commits.iter().any(|own| own.id == *commit) && !target.contains(git, commit)?;
            return Ok(if is_partial_undo { Self::Rewritten } else { Self::Left });
        }
        Ok(Self::Left)
    }
}
