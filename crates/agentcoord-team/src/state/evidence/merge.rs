//! Looks for proof that a whole branch has been merged, even if that has left none of its commits.

use agentcoord_git::{Attributes, CommitId};
use agentcoord_land::has_landed;

use super::presence::{Presence, Testimony};
use crate::error::Result;
use crate::git::refs::Refs;
use crate::plan::TrackedPlan;
use crate::record::{Entry, EntryKind, RunRecord};

/// How many commits of the base are tried as the one that has merged a branch.
pub(super) const MAX_MERGE_CANDIDATES: usize = 20;

/// What shows that a base has a run's branch, apart from the tasks' trailers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::state) enum Proof {
    #[default]
    None,
    /// One commit has brought the run's ticks, and changed some of its files.
    PartialSquash,
    /// One commit has brought its ticks, and changed all of its files, though perhaps in other ways.
    Squash,
    /// The base has, or once had, every change.
    Complete,
}

pub(super) fn find_proof(
    refs: &Refs,
    record: &RunRecord,
    on_branch: &Testimony,
    tip: &CommitId,
    base: &CommitId,
) -> Result<Proof> {
    if refs.is_merged(tip, base)? {
        return Ok(Proof::Complete);
    }

    let git = refs.git();
    let landed = record.list_landed().map(|(entry, _)| entry);
    let mut items: Vec<&Entry> = landed.filter(|entry| entry.kind() == EntryKind::Item).collect();

    // `land --pr` leaves an item open if a person has removed or changed its work, so a squash may lack that tick.
    let is_done = |entry: &&Entry| {
        on_branch
            .get(&entry.mark)
            .is_none_or(|one| one.judge() == Presence::Present)
    };
    if items.iter().any(is_done) {
        items.retain(is_done);
    }

    let plan = record.plan.as_deref().and_then(|name| TrackedPlan::new(refs, name));
    let (Some(plan), Some(fork)) = (plan, git.merge_base(base, tip)?) else {
        return Ok(Proof::None);
    };
    let Some(squash) = plan.find_copied_ticks(&items, tip, [&fork, base])? else {
        return Ok(Proof::None);
    };

    // A person may also tick the plan without merging anything, but not in one commit with the run's files.
    let squashed = git.changed_paths(git.parent_of(&squash)?, &squash)?;
    let mut files = git.changed_paths(&fork, tip)?;
    files.retain(|path| *path != plan.path);
    Ok(match files.iter().filter(|path| squashed.contains(path)).count() {
        count if count == files.len() => Proof::Squash,
        0 => Proof::None,
        _ => Proof::PartialSquash,
    })
}

impl Refs {
    /// Returns whether `base` has, or once had, all the changes of `tip`, however they were merged.
    pub(crate) fn is_merged(&self, tip: &CommitId, base: &CommitId) -> Result<bool> {
        let git = self.git();
        if self.contains(base, tip)? {
            return Ok(true);
        }
        if git.find_commit(tip.as_str())?.is_none() || git.merge_base(tip, base)?.is_none() {
            return Ok(false);
        }
        if has_landed(git, tip, base)? {
            return Ok(true);
        }
        self.was_merged_before_edits(tip, base)
    }

    /// Looks for a squash or a rebase of `tip` that later edits on `base` have hidden. That's a commit of the base to
    /// which merging `tip` would add nothing.
    fn was_merged_before_edits(&self, tip: &CommitId, base: &CommitId) -> Result<bool> {
        let git = self.git();

        // Besides the latest commit, the candidates are those that touch a file from the branch's last commit.
        let last_paths = git.changed_paths(git.parent_of(tip)?, tip)?;
        let listing = git.command(["rev-list", "--reverse", &format!("{tip}..{base}")]);
        let touching = listing.paths(last_paths.first()).text()?;
        let candidates = std::iter::once(base.as_str()).chain(touching.lines().take(MAX_MERGE_CANDIDATES));

        let attributes = Attributes::load(&self.checkout, base)?;
        for candidate in candidates {
            let candidate = CommitId::parse(candidate)?;
            let merged = attributes.merge(&candidate, tip)?;
            let is_clean = merged.conflicts.is_empty() && !merged.has_structural_conflict;
            if is_clean && merged.tree == git.tree_of(&candidate)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
