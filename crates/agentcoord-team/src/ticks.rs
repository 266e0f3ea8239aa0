//! The checkboxes of a plan that's in git: which have been ticked, ticking those that are done, and undoing an agent's.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path};

use agentcoord_git::{Checkout, CommitId, RepoPath, TreeEntry};
use agentcoord_plan::{Phases, PlanFile};

use crate::error::{Result, TeamError};
use crate::record::{Entry, RunRecord};
use crate::refs::{MAX_RACES, Refs};
use crate::team::Team;

/// How many versions of a plan are searched for a tick.
const MAX_VERSIONS: usize = 50;

/// A plan that's inside the worktree, so that commits may have it.
#[derive(Debug)]
pub(crate) struct TrackedPlan<'a> {
    refs: &'a Refs,
    name: &'a str,
    pub(crate) path: RepoPath,
    /// The person's copy.
    copy: &'a PlanFile,
}

impl Team {
    pub(crate) fn tracked_plan(&self) -> Option<TrackedPlan<'_>> {
        let name = self.options.plan.as_deref()?;
        let is_inside = Path::new(name)
            .components()
            .all(|part| matches!(part, Component::Normal(_)));

        self.work.file().filter(|_| is_inside).map(|copy| TrackedPlan {
            refs: &self.refs,
            path: RepoPath::new(name),
            name,
            copy,
        })
    }
}

impl TrackedPlan<'_> {
    pub(crate) fn read(&self, commit: &CommitId) -> Result<Option<PlanFile>> {
        Ok(self
            .refs
            .git()
            .read_file(commit, &self.path)?
            .and_then(|bytes| self.parse(bytes)))
    }

    /// Lists the keys of the entries that some commit in the history of `tip` has ticked since they were added.
    pub(crate) fn find_ticked<'e>(
        &self,
        entries: impl IntoIterator<Item = &'e Entry>,
        tip: &CommitId,
    ) -> Result<BTreeSet<String>> {
        let git = self.refs.git();
        let mut by_start: BTreeMap<&CommitId, Vec<&Entry>> = BTreeMap::new();
        for (entry, start) in entries
            .into_iter()
            .filter_map(|entry| Some((entry, entry.added_at.as_ref()?)))
        {
            by_start.entry(start).or_default().push(entry);
        }

        let mut ticked = BTreeSet::new();
        for (start, entries) in by_start {
            if git.find_commit(start.as_str())?.is_none() {
                continue;
            }
            let versions = git.command(["rev-list", "--reverse", &format!("{start}..{tip}")]);
            for commit in versions.paths([&self.path]).text()?.lines().take(MAX_VERSIONS) {
                let version = self.read(&CommitId::parse(commit)?)?;
                let parts = entries.iter().filter_map(|entry| version.as_ref()?.find(&entry.part));
                ticked.extend(parts.filter(|part| part.is_ticked).map(|part| part.key));
            }
        }
        Ok(ticked)
    }

    /// Ticks what's done, in one commit on the target. Returns false if the person's copy needs ticks, but isn't the
    /// version that the target has. Ticking that would only get in the way of a merge.
    pub(crate) fn tick(&self, record: &RunRecord) -> Result<bool> {
        let done = record
            .entries
            .iter()
            .filter(|entry| entry.is_done())
            .map(|entry| &entry.part);

        for _ in 0..MAX_RACES {
            let position = self.refs.locate(&record.target)?;
            let Some(tip) = &position.tip else { break };
            let version = self.read(tip)?.filter(|version| version.digest == self.copy.digest);
            let (Some(version), Some(file)) = (version, self.refs.find_file(tip, &self.path)?) else {
                break;
            };
            let Some(ticked) = version.tick(done.clone()) else {
                return Ok(true);
            };

            let id = self.refs.git().write_blob(&ticked)?;
            let message = format!("Tick the finished items in {}", self.name);
            let commit = self.refs.commit_file(tip, TreeEntry { id, ..file }, &message)?;
            match self.refs.move_branch(&position, &commit) {
                Err(TeamError::Overtaken) => {}
                moved => return moved.map(|()| true),
            }
        }
        Ok(self.copy.tick(done).is_none())
    }

    /// Clears the boxes that an agent has ticked in a worktree that started from `fork`. Its other edits stay.
    pub(crate) fn undo_ticks(&self, worktree: &Checkout, fork: &CommitId) -> Result<()> {
        let path = self.path.under(&worktree.root);
        // The agent may have moved the plan.
        let bytes = std::fs::read(&path).ok().filter(|_| !path.is_symlink());
        let original = self.refs.git().read_file(fork, &self.path)?;
        if bytes == original {
            return Ok(());
        }

        let versions = bytes
            .and_then(|bytes| self.parse(bytes))
            .zip(original.and_then(|bytes| self.parse(bytes)));
        match versions.and_then(|(edited, original)| edited.untick_since(&original)) {
            Some(unticked) => std::fs::write(&path, unticked).map_err(TeamError::io("write", &path)),
            None => Ok(()),
        }
    }

    /// A version that isn't text has no checkboxes.
    fn parse(&self, bytes: Vec<u8>) -> Option<PlanFile> {
        PlanFile::parse(bytes, self.name, Phases::InOrder).ok()
    }
}
