//! Gathers what git shows about a run's finished work. It depends on nothing but the record and the [`Tips`].

mod content;
mod merge;
mod own_commits;
mod presence;

use std::collections::BTreeSet;

use agentcoord_git::{CommitId, RepoPath};

pub(super) use self::content::Content;
use self::content::Work;
pub(super) use self::merge::Proof;
use self::merge::find_proof;
use self::presence::Inquiry;
pub(super) use self::presence::{History, Testimony, Witnesses};
pub(crate) use self::presence::{Presence, find_presence};
use super::tips::{Tips, Upstream};
use crate::error::Result;
use crate::git::refs::Refs;
use crate::git::trailers::Trailers;
use crate::marks::Mark;
use crate::record::{EntryKind, RunRecord};

/// Where a task has no evidence, the record has the last word.
#[derive(Clone, Debug, Default)]
pub(super) struct Evidence {
    /// At the run's branch, or if that's gone, where the team left it.
    pub(super) on_branch: Testimony,
    pub(super) on_base: BaseEvidence,
    pub(super) on_fetched_base: Option<BaseEvidence>,
    /// The entries that have left the run, but whose commits only its branch has.
    pub(super) leftovers: BTreeSet<Mark>,
    /// Whether the fetched base has commits that the local one lacks.
    pub(super) is_base_behind: bool,
    /// The commit up to which the local base has been squashed into the fetched one.
    pub(super) squashed_base: Option<CommitId>,
}

/// What one copy of the base has of the run.
#[derive(Clone, Debug, Default)]
pub(super) struct BaseEvidence {
    pub(super) tasks: Testimony,
    /// The tasks that are in the history that it shares with the branch, as opposed to being copied from there.
    pub(super) shared: BTreeSet<Mark>,
    /// The dropped entries whose work it has all the same, because an older copy of the branch was merged.
    pub(super) dropped: BTreeSet<Mark>,
    /// The person's commits on the branch that it lacks, if it may have any of the run.
    pub(super) unmerged_commits: Vec<String>,
    pub(super) proof: Proof,
    /// Whether it has the commit at which the run is recorded to have ended.
    pub(super) has_recorded_end: bool,
}

impl Evidence {
    pub(super) fn gather(refs: &Refs, record: &RunRecord, tips: &Tips) -> Result<Self> {
        let mut landed = Vec::new();
        // A catch-up has no work of its own.
        for (entry, commit) in record
            .list_landed()
            .filter(|(entry, _)| entry.kind() != EntryKind::CatchUp)
        {
            let may_be_unfetched = tips.may_be_behind && tips.branch.is_some();
            if !may_be_unfetched || refs.git().find_commit(commit.as_str())?.is_some() {
                landed.push((entry, commit));
            }
        }
        let inquiry = Inquiry::new(refs, record, landed)?;

        let mut evidence = Self::default();
        if let Some(tip) = tips.branch.as_ref().or(inquiry.left_at.as_ref()) {
            evidence.on_branch = inquiry.ask_history(tip)?;
            inquiry.ask_content(&mut evidence.on_branch, tip)?;
        }
        let Some(base) = &tips.base else { return Ok(evidence) };

        evidence.on_base = inquiry.examine_base(tips.branch.as_ref(), &evidence.on_branch, base)?;
        if evidence.on_base.has_recorded_end {
            return Ok(evidence);
        }
        if let Some(Upstream { commit: fetched, .. }) = &tips.fetched_base {
            evidence.on_fetched_base =
                Some(inquiry.examine_base(tips.branch.as_ref(), &evidence.on_branch, fetched)?);
            evidence.is_base_behind = refs
                .git()
                .merge_base(base, fetched)?
                .is_some_and(|fork| fork != *fetched);
            if evidence.is_base_behind {
                evidence.squashed_base = inquiry.find_squashed_base(base, fetched)?;
            }
        }
        evidence.leftovers = list_leftovers(refs, record, tips)?;
        Ok(evidence)
    }
}

impl Inquiry<'_> {
    fn examine_base(&self, branch: Option<&CommitId>, on_branch: &Testimony, base: &CommitId) -> Result<BaseEvidence> {
        let refs = self.refs;
        let mut evidence = BaseEvidence {
            tasks: self.ask_history(base)?,
            ..BaseEvidence::default()
        };

        if let Some(end) = &self.record.merged_at
            && refs.contains(base, end)?
        {
            evidence.has_recorded_end = true;
            match branch {
                Some(tip) if refs.is_merged(tip, base)? => evidence.proof = Proof::Complete,
                Some(tip) => evidence.unmerged_commits = self.list_unmerged_commits(tip, base)?,
                None => {}
            }
            // Files drift once they're merged, so only a revert is a reason to look at them again.
            let judged_at = match Trailers::scan(refs.git(), base)?.last_revert() {
                Some(revert) if !refs.git().is_ancestor(revert, end)? => base,
                _ => end,
            };
            self.ask_content(&mut evidence.tasks, judged_at)?;
            return Ok(evidence);
        }

        if let Some(tip) = branch.or(self.left_at.as_ref()) {
            evidence.proof = find_proof(refs, self.record, on_branch, tip, base)?;
            if evidence.proof == Proof::None
                && let Some(fork) = refs.git().merge_base(tip, base)?
            {
                evidence.shared = self.list_shared(&evidence.tasks, &fork)?;
                self.rule_out_untouched(&mut evidence.tasks, tip, [&fork, base])?;
            }
        }
        self.ask_content(&mut evidence.tasks, base)?;
        if branch.is_none() || evidence.proof == Proof::Complete {
            self.find_squashed(&mut evidence.tasks, base)?;
        }
        if evidence.proof != Proof::Complete {
            evidence.dropped = self.list_dropped_on(base)?;
            if let Some(tip) = branch
                && evidence.tasks.values().any(|task| task.content != Content::None)
            {
                evidence.unmerged_commits = self.list_unmerged_commits(tip, base)?;
            }
        }
        Ok(evidence)
    }

    fn list_dropped_on(&self, base: &CommitId) -> Result<BTreeSet<Mark>> {
        let git = self.refs.git();
        let successors = self
            .record
            .list_items()
            .filter(|entry| !entry.is_earlier && !entry.is_done());

        let mut marks = BTreeSet::new();
        for old in successors.filter_map(|entry| self.record.find_dropped(entry)) {
            if let Some(commit) = old.commit()
                && let Some(work) = Work::find(self.refs, old, commit)?
                && let Some(fork) = git.merge_base(&work.start, base)?
                && work.touches(&git.changed_paths(fork, base)?.into_iter().collect())
                && work.compare_with(base)? == Content::All
            {
                marks.insert(old.mark.clone());
            }
        }
        Ok(marks)
    }

    fn list_shared(&self, on_base: &Testimony, fork: &CommitId) -> Result<BTreeSet<Mark>> {
        if on_base.values().all(|witnesses| witnesses.history == History::Absent) {
            return Ok(BTreeSet::new());
        }
        let mut at_fork = self.ask_history(fork)?;
        at_fork.retain(|_, witnesses| witnesses.history != History::Absent);
        Ok(at_fork.into_keys().collect())
    }

    /// The base can't have gained a task's work without a change to its files. That settles most unmerged runs, with
    /// no trial merges.
    fn rule_out_untouched(&self, tasks: &mut Testimony, tip: &CommitId, [fork, base]: [&CommitId; 2]) -> Result<()> {
        let git = self.refs.git();
        let mut touched: BTreeSet<RepoPath> = git.changed_paths(fork, base)?.into_iter().collect();
        let own: BTreeSet<RepoPath> = git.changed_paths(fork, tip)?.into_iter().collect();
        let is_as_left = self.left_at.as_ref() == Some(tip);
        if is_as_left {
            touched.retain(|path| own.contains(path));
        }

        for &(entry, commit) in &self.landed {
            if let Some(witnesses) = tasks.get_mut(&entry.mark)
                && witnesses.history == History::Absent
                && (touched.is_empty()
                    || Work::find(self.refs, entry, commit)?.is_some_and(|work| !work.touches(&touched)))
            {
                witnesses.content = Content::None;
            }
        }
        Ok(())
    }

    /// The branch may have been squashed up to any of its tasks, whose files have been edited since.
    fn find_squashed(&self, tasks: &mut Testimony, base: &CommitId) -> Result<()> {
        let is_in_doubt = |one: &Witnesses| one.history == History::Absent && one.content == Content::Unclear;

        for (_, commit) in self.landed.iter().rev() {
            if !tasks.values().any(is_in_doubt) {
                break;
            }
            if !self.refs.is_merged(commit, base)? {
                continue;
            }
            for (mark, then) in self.ask_history(commit)? {
                if let Some(witnesses) = tasks.get_mut(&mark)
                    && is_in_doubt(witnesses)
                {
                    witnesses.history = then.history;
                }
            }
        }
        Ok(())
    }
}

fn list_leftovers(refs: &Refs, record: &RunRecord, tips: &Tips) -> Result<BTreeSet<Mark>> {
    let retired = record
        .retired
        .iter()
        .filter(|old| old.kind() == EntryKind::Item && !old.is_dropped);
    let landed: Vec<_> = retired.filter_map(|old| Some((old, old.commit()?))).collect();
    let (Some(tip), false) = (&tips.branch, landed.is_empty()) else {
        return Ok(BTreeSet::new());
    };

    let bases = tips
        .base
        .iter()
        .chain(tips.fetched_base.iter().map(|fetched| &fetched.commit));
    let own = refs.git().rev_list(tip, bases.clone())?;
    let trailers = Trailers::scan(refs.git(), tip)?;

    let mut leftovers = BTreeSet::new();
    for (old, commit) in landed {
        let copy = trailers.find(&old.mark).unwrap_or(commit);
        let mut will_land = own.iter().any(|one| one.id == *copy) && !trailers.is_reverted(&old.mark, commit);
        // It may have been deleted by hand, or squashed into the base.
        if will_land && let Some(work) = Work::find(refs, old, commit)? {
            will_land = work.compare_with(tip)? != Content::None;
            for base in bases.clone() {
                will_land &= work.compare_with(base)? != Content::All;
            }
        }
        if will_land {
            leftovers.insert(old.mark.clone());
        }
    }
    Ok(leftovers)
}
