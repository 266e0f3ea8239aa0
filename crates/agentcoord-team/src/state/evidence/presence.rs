//! Finds out whether a commit has a task's work, by asking two witnesses: its history, and its content.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_git::{CommitId, RepoPath};

use super::content::{Content, Work};
use crate::error::Result;
use crate::git::refs::Refs;
use crate::git::trailers::Trailers;
use crate::marks::Mark;
use crate::record::{Entry, RunRecord};

/// Whether a commit has the work that landed for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Present,
    Removed,
    /// The witnesses don't settle it. This is shown, but never stored or acted on.
    ChangedByHand,
}

/// What a commit's history says about a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::state) enum History {
    /// It has the task's trailer, its commit, or a commit that's recorded as having its work.
    There,
    Absent,
    /// `git revert` has undone it.
    Reverted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::state) struct Witnesses {
    pub(in crate::state) history: History,
    pub(in crate::state) content: Content,
}

/// What the witnesses say about each task, at one commit.
pub(in crate::state) type Testimony = BTreeMap<Mark, Witnesses>;

impl Witnesses {
    pub(in crate::state) fn judge(self) -> Presence {
        match (self.history, self.content) {
            (_, Content::All) | (History::There, Content::Unclear) => Presence::Present,
            (History::Absent, Content::None) | (History::Reverted, _) => Presence::Removed,
            (History::There, Content::None) | (_, Content::Unclear | Content::Cut) => Presence::ChangedByHand,
        }
    }
}

/// Judges one entry, which may have left the run. Returns `None` if nothing has landed for it.
pub(crate) fn find_presence(
    refs: &Refs,
    record: &RunRecord,
    entry: &Entry,
    tip: &CommitId,
) -> Result<Option<Presence>> {
    let landed = Vec::from_iter(entry.commit().map(|commit| (entry, commit)));
    let inquiry = Inquiry::new(refs, record, landed)?;
    let mut testimony = inquiry.ask_history(tip)?;
    inquiry.ask_content(&mut testimony, tip)?;
    Ok(testimony.get(&entry.mark).map(|witnesses| witnesses.judge()))
}

/// Asks about the same tasks at any number of commits.
pub(super) struct Inquiry<'a> {
    pub(super) refs: &'a Refs,
    pub(super) record: &'a RunRecord,
    pub(super) landed: Vec<(&'a Entry, &'a CommitId)>,
    /// Where the team left the branch, if this clone has that commit.
    pub(super) left_at: Option<CommitId>,
    /// The history of that commit.
    as_left: Testimony,
}

impl<'a> Inquiry<'a> {
    pub(super) fn new(refs: &'a Refs, record: &'a RunRecord, landed: Vec<(&'a Entry, &'a CommitId)>) -> Result<Self> {
        let mut inquiry = Self {
            refs,
            record,
            landed,
            left_at: None,
            as_left: Testimony::new(),
        };
        if let Some(tip) = &record.tip
            && let Some(tip) = refs.git().find_commit(tip.as_str())?
        {
            inquiry.as_left = inquiry.ask_history(&tip)?;
            inquiry.left_at = Some(tip);
        }
        Ok(inquiry)
    }

    /// Leaves the content unclear.
    pub(super) fn ask_history(&self, tip: &CommitId) -> Result<Testimony> {
        if self.landed.is_empty() || self.left_at.as_ref() == Some(tip) {
            return Ok(self.as_left.clone());
        }
        let git = self.refs.git();
        let trailers = Trailers::scan(git, tip)?;

        // An agent that was started by hand adds no trailer, and a person may have removed it.
        let list_commits = |entry: &'a Entry| entry.commit().into_iter().chain(&entry.seen_at);
        let unmarked = self
            .landed
            .iter()
            .filter(|(entry, _)| trailers.find(&entry.mark).is_none());
        let candidates: Vec<&CommitId> = unmarked.flat_map(|(entry, _)| list_commits(entry)).collect();
        let mut ancestors = BTreeSet::new();
        if !candidates.is_empty() {
            ancestors = git.filter_ancestors(candidates, tip)?;
        }

        let mut testimony = Testimony::new();
        for &(entry, commit) in &self.landed {
            let history = if trailers.is_reverted(&entry.mark, commit) {
                History::Reverted
            } else if trailers.find(&entry.mark).is_some() || list_commits(entry).any(|one| ancestors.contains(one)) {
                History::There
            } else {
                History::Absent
            };
            let content = Content::Unclear;
            testimony.insert(entry.mark.clone(), Witnesses { history, content });
        }
        Ok(testimony)
    }

    /// Fills in the content that's still unclear. Where some is missing, this also looks for the revert of a whole merge.
    pub(super) fn ask_content(&self, testimony: &mut Testimony, tip: &CommitId) -> Result<()> {
        // One task may undo another. So the content can only contradict the history if all that the team has landed is
        // on record, and the branch is the run's own.
        let is_unrecorded = |(mark, now): (&Mark, &Witnesses)| now.history == History::There && !self.was_there(mark);
        let trusts_history = self.record.base.is_none() || testimony.iter().any(is_unrecorded);

        let mut edited = BTreeSet::new();
        if let Some(left_at) = &self.left_at
            && left_at != tip
        {
            edited.extend(self.refs.git().changed_paths(left_at, tip)?);
        }

        for &(entry, commit) in &self.landed {
            if let Some(witnesses) = testimony.get_mut(&entry.mark)
                && witnesses.content == Content::Unclear
                && !(trusts_history && witnesses.history == History::There)
            {
                witnesses.content = self.read_content(entry, commit, tip, &edited)?;
                if witnesses.history == History::There
                    && witnesses.content != Content::All
                    && self.refs.contains(tip, commit)?
                    && Trailers::scan(self.refs.git(), tip)?.is_merge_reverted(self.refs.git(), commit)?
                {
                    witnesses.history = History::Reverted;
                }
            }
        }
        Ok(())
    }

    /// `edited` has the files in which `tip` differs from what the team left.
    fn read_content(
        &self,
        entry: &Entry,
        commit: &CommitId,
        tip: &CommitId,
        edited: &BTreeSet<RepoPath>,
    ) -> Result<Content> {
        let was_there = self.was_there(&entry.mark);
        if was_there && edited.is_empty() {
            return Ok(Content::All);
        }
        let Some(work) = Work::find(self.refs, entry, commit)? else {
            return Ok(Content::Unclear);
        };
        if was_there && !work.touches(edited) {
            return Ok(Content::All);
        }

        let content = work.compare_with(tip)?;
        let (true, Some(left_at)) = (was_there, &self.left_at) else {
            return Ok(content);
        };
        Ok(match content {
            // If a later task had undone it already, its absence says nothing about what people have done.
            Content::None if work.compare_with(left_at)? == Content::None => Content::Unclear,
            Content::Unclear if work.is_cut(left_at, tip)? => Content::Cut,
            content => content,
        })
    }

    fn was_there(&self, mark: &Mark) -> bool {
        self.as_left
            .get(mark)
            .is_some_and(|then| then.history == History::There)
    }
}
