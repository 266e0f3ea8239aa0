//! Signs the commits that are about to land.
//!
//! Replaying can't do it, because most replays are thrown away, and each signature may need a touch of a hardware key.

use std::collections::BTreeMap;

use agentcoord_git::{CommitId, Git, Interrupt, Revision};

use crate::error::Result;

/// Signs the commits between `base` and `tip` if the user signs commits, and returns each one's new id by its old id.
///
/// It leaves alone whatever is upstream or was merged in, and other people's commits that land as they are.
/// `branch_tips` tell those apart from commits that a replay has created.
pub(crate) fn sign(
    git: &Git,
    [base, tip]: [&CommitId; 2],
    upstream: Option<&CommitId>,
    branch_tips: &[&CommitId],
    interrupt: &Interrupt,
) -> Result<BTreeMap<CommitId, CommitId>> {
    let mut signed = BTreeMap::new();
    if !git.is_enabled("commit.gpgSign")? {
        return Ok(signed);
    }

    let new_commits = git.rev_list(tip, upstream.into_iter().chain([base]))?;
    let replayed = git.rev_list(tip, branch_tips.iter().copied().chain([base]))?;
    let own_email = git.committer_email()?;

    for revision in list_first_parents(&new_commits, tip) {
        let mut commit = git.read_commit(&revision.id)?;
        commit.parents = revision
            .parents
            .iter()
            .map(|parent| signed.get(parent).unwrap_or(parent).clone())
            .collect();

        let is_ours = commit.committer_email() == own_email || replayed.iter().any(|one| one.id == revision.id);
        // Signing a commit changes its id, so every commit on top of it has to be written again.
        let has_new_parent = commit.parents != revision.parents;
        if has_new_parent || (is_ours && !commit.is_signed) {
            signed.insert(revision.id.clone(), git.write_signed_commit(&commit, interrupt)?);
        }
    }
    Ok(signed)
}

/// Follows first parents from `tip` for as long as they're among `commits`, and returns that chain, oldest first.
fn list_first_parents<'a>(commits: &'a [Revision], tip: &CommitId) -> Vec<&'a Revision> {
    let find = |id: &CommitId| commits.iter().find(|commit| commit.id == *id);
    let mut chain: Vec<_> = std::iter::successors(find(tip), |commit| find(commit.parents.first()?)).collect();
    chain.reverse();
    chain
}
