//! The commits of a branch that have yet to land.

use agentcoord_git::{CommitId, Git, Revision, branch_ref};

use super::landed::LandedCommits;
use crate::error::{LandError, Result};

#[derive(Clone, Debug)]
pub(crate) struct Series {
    pub(crate) tip: CommitId,
    /// What the commits go on top of. That's the target, or its upstream if the branch started there and the target is
    /// merely behind.
    pub(crate) onto: CommitId,
    /// The branch's own commits, parents first.
    pub(crate) commits: Vec<Revision>,
    /// An upstream commit in the branch's history that has diverged from the target. It's merged, never rewritten.
    pub(crate) published: Option<CommitId>,
    /// The newest of the branch's commits that have already landed, each with its replacement.
    landed: Vec<(CommitId, CommitId)>,
}

impl Series {
    pub(crate) fn find(
        git: &Git,
        records: &LandedCommits,
        tip: &CommitId,
        target: &CommitId,
        upstream: Option<&CommitId>,
    ) -> Result<Self> {
        let mut commits = git.rev_list(tip, [target])?;
        if commits.first().is_some_and(|first| first.parents.is_empty()) && git.merge_base(tip, target)?.is_none() {
            return Err(LandError::UnrelatedHistory);
        }

        // A commit that has landed takes its ancestors with it.
        let mut landed: Vec<(CommitId, CommitId)> = Vec::new();
        while let Some(pair) = newest_landed(git, records, &commits, target)? {
            landed.push(pair);
            commits = git.rev_list(tip, landed.iter().map(|(old, _)| old).chain([target]))?;
        }

        let mut onto = target.clone();
        let shared = upstream.map(|upstream| git.merge_base(tip, upstream)).transpose()?.flatten();
        let mut published = shared.filter(|shared| commits.iter().any(|commit| commit.id == *shared));
        if let Some(shared) = published.clone() {
            commits = git.rev_list(tip, landed.iter().map(|(old, _)| old).chain([target, &shared]))?;
            if git.is_ancestor(target, &shared)? {
                onto = shared;
                published = None;
            }
        }
        Ok(Self { tip: tip.clone(), onto, commits, published, landed })
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = &CommitId> {
        self.commits.iter().map(|commit| &commit.id)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.commits.is_empty() && self.published.is_none()
    }

    /// Returns whether the commits can be replayed one by one. Otherwise the branch is merged as a whole, so that
    /// conflicts that its own merges have resolved don't come up again.
    pub(crate) fn is_linear(&self) -> bool {
        self.published.is_none() && self.commits.iter().all(|commit| commit.parents.len() == 1)
    }

    /// Returns the commit that the series' own changes start from.
    pub(crate) fn start(&self, git: &Git) -> Result<Option<CommitId>> {
        match self.commits.first().filter(|_| self.is_linear()) {
            Some(first) => Ok(first.parents.first().cloned()),
            None => Ok(git.merge_base(&self.tip, &self.onto)?),
        }
    }

    /// Returns the commit to merge the whole branch with.
    ///
    /// Git can't see that commits which landed under new ids are on the target. It would use an older merge base, and
    /// so miss it if the branch has since undone one of them. Making them parents of the target corrects the base.
    pub(crate) fn merge_partner(&self, git: &Git) -> Result<CommitId> {
        let mut parents = vec![self.onto.clone()];
        for (old, new) in &self.landed {
            if !git.is_ancestor(new, &self.tip)? {
                parents.push(old.clone());
            }
        }
        if parents.len() == 1 {
            return Ok(self.onto.clone());
        }

        let mut partner = git.read_commit(&self.tip)?;
        partner.tree = git.tree_of(&self.onto)?;
        partner.parents = parents;
        partner.set_message("Mark the commits that have already landed as merged");
        Ok(git.write_commit(&partner)?)
    }
}

fn newest_landed(
    git: &Git,
    records: &LandedCommits,
    commits: &[Revision],
    target: &CommitId,
) -> Result<Option<(CommitId, CommitId)>> {
    for commit in commits.iter().rev() {
        if let Some(new) = records.find_replacement(git, &commit.id, target)? {
            return Ok(Some((commit.id.clone(), new)));
        }
    }
    Ok(None)
}

/// Returns whether a branch was amended or rebased after it was at `tip`, so that its work is now in other commits.
///
/// A branch that was reset or deleted doesn't count, because `tip` may then be the only copy of that work.
pub(crate) fn was_rewritten(git: &Git, branch: &str, tip: &CommitId) -> Result<bool> {
    let name = branch_ref(branch);
    let Some(current) = git.find_commit(&name)? else { return Ok(false) };
    if git.is_ancestor(tip, &current)? {
        return Ok(false);
    }

    let reflog = git.reflog(&name)?;
    let Some(queued) = reflog.iter().position(|(commit, _)| commit == tip) else { return Ok(false) };

    // Find the step at which the branch lost the commit.
    for (commit, reason) in reflog[..queued].iter().rev() {
        if !git.is_ancestor(tip, commit)? {
            return Ok(["commit (amend)", "rebase", "pull"].iter().any(|action| reason.starts_with(action)));
        }
    }
    Ok(false)
}
