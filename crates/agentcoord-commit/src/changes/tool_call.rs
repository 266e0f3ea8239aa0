//! Records what a tool finds before it runs, and what it leaves behind.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::duration::now_millis;
use agentcoord_git::{RepoPath, Result, StatusEntry};

use super::history::{Author, Histories, History, Staging, Step, compare_with_head};
use super::journal::{Entry, IndexUse, Journal, OpenCall};
use super::state::FileState;

/// A use of a tool that changes files.
#[derive(Clone, Copy, Debug)]
pub struct ToolCall<'a> {
    /// Identifies it among its agent's.
    pub id: &'a str,
    /// Its agent.
    pub author: &'a Author,
    /// The files and directories that it's expected to change.
    pub paths: &'a BTreeSet<RepoPath>,
    /// Its command line, unless it's an edit.
    pub command: Option<&'a str>,
}

/// Which of an agent's calls are over.
#[derive(Clone, Copy, Debug)]
pub enum Ending<'a> {
    /// This one has just returned.
    Returned(ToolCall<'a>),
    /// All those of this agent, because its turn is over. They were refused, interrupted or left in the background, so
    /// others have had time to change their files too.
    Abandoned(&'a str),
}

impl ToolCall<'_> {
    fn open(self) -> OpenCall {
        let has = |words: &[&str]| {
            self.command
                .is_some_and(|line| words.iter().any(|word| line.contains(word)))
        };
        let index_use = if has(&["--cached", "update-index"]) {
            IndexUse::Only
        } else if has(&["git mv ", "git rm "]) {
            IndexUse::Removes
        } else {
            IndexUse::Nothing
        };

        OpenCall {
            id: self.id.to_owned(),
            author: self.author.clone(),
            at: now_millis(),
            paths: self.paths.clone(),
            index_use,
            overtaken: BTreeSet::new(),
        }
    }
}

impl Journal {
    /// Records that a tool is about to run. This only starts git if it may change a whole directory.
    pub fn begin(&self, call: ToolCall<'_>) -> Result<()> {
        let directories: Vec<RepoPath> = call
            .paths
            .iter()
            .filter(|path| self.is_directory(path))
            .cloned()
            .collect();
        let mut found = call.paths.clone();
        found.extend(self.list_changes(&directories)?.into_iter().map(|entry| entry.path));

        let steps = found.into_iter().map(|path| {
            let step = Step::new(None, self.read_state(&path));
            Entry::Step(path, step)
        });
        self.append(steps.chain([Entry::Began(call.open())]).collect())
    }

    /// Records what tools have changed, and returns those files.
    pub fn finish(&self, ending: Ending<'_>) -> Result<BTreeSet<RepoPath>> {
        let contents = self.read()?;
        let mut calls = contents.calls;
        match ending {
            Ending::Abandoned(agent) => calls.retain(|call| call.author.name == agent),
            Ending::Returned(returned) => {
                calls.retain(|call| call.author.name == returned.author.name && call.id == returned.id);
                // Some coding agents only report an edit afterward.
                if calls.is_empty() && returned.command.is_none() && !returned.paths.is_empty() {
                    calls.push(returned.open());
                }
            }
        }

        let mut entries = Vec::new();
        let mut changed = BTreeSet::new();
        for call in calls {
            for (path, step) in self.observe(&call, &contents.histories)? {
                if matches!(ending, Ending::Abandoned(_)) {
                    entries.push(Entry::Step(path.clone(), Step::new(None, step.state.clone())));
                }
                changed.insert(path.clone());
                entries.push(Entry::Step(path, step));
            }
            entries.push(Entry::Ended(call.author.name, call.id));
        }
        self.append(entries)?;
        Ok(changed)
    }

    /// Records that a file has changed during a command of the agent that holds it. The command probably did that, as
    /// a formatter would, but someone else may have.
    pub fn adopt(&self, author: &Author, paths: &BTreeSet<RepoPath>) -> Result<()> {
        let histories = self.read()?.histories;
        let mut steps = Vec::new();

        for path in paths {
            let state = self.read_state(path);
            if histories
                .get(path)
                .is_some_and(|history| history.state() != Some(&state))
            {
                steps.extend([None, Some(author)].map(|author| (path.clone(), Step::new(author, state.clone()))));
            }
        }
        self.add_steps(steps)
    }

    /// Lists the steps that a call has taken so far.
    pub(super) fn observe(&self, call: &OpenCall, histories: &Histories) -> Result<Vec<(RepoPath, Step)>> {
        let last_state = |path: &RepoPath| histories.get(path).and_then(History::state);
        let is_covered = |path: &RepoPath| path.parents().any(|dir| call.paths.contains(&dir));

        // Git has to say what a directory had. One that's gone looks like any other path that never existed.
        let may_be_directory =
            |path: &&RepoPath| last_state(path) == Some(&FileState::Missing) || self.is_directory(path);
        let is_single_new_file = |path: &&RepoPath| call.paths.len() == 1 && path.under(&self.root).is_file();
        let uses_index = call.index_use != IndexUse::Nothing;
        let asked = call
            .paths
            .iter()
            .filter(|path| uses_index || may_be_directory(path) && !is_single_new_file(path));
        let status = self.list_changes(&asked.cloned().collect::<Vec<_>>())?;
        let staged: BTreeMap<&RepoPath, &StatusEntry> = status
            .iter()
            .filter(|entry| entry.is_staged())
            .map(|entry| (&entry.path, entry))
            .collect();

        let mut paths: BTreeSet<&RepoPath> = call.paths.iter().collect();
        paths.extend(status.iter().map(|entry| &entry.path));
        paths.extend(histories.keys().filter(|path| is_covered(path)));

        let mut steps = Vec::new();
        for path in paths.into_iter().filter(|path| !call.overtaken.contains(path)) {
            let mut step = Step::new(Some(&call.author), self.read_state(path));
            let is_removal_staged = staged.get(path).map(|entry| entry.is_removal_staged());

            match (call.index_use, is_removal_staged, step.state == FileState::Missing) {
                (IndexUse::Only, Some(true), false) => step.staging = Some(Staging::Untracked),
                (IndexUse::Only, Some(false), false) => step.staging = Some(Staging::Updated),
                // The command has removed the file, and then made a new one.
                (IndexUse::Removes, Some(true), false) => {
                    steps.push((path.clone(), Step::new(Some(&call.author), FileState::Missing)));
                }
                _ if last_state(path) == Some(&step.state) => continue,
                _ => {}
            }
            steps.push((path.clone(), step));
        }

        Ok([self.list_moved_steps(&steps, histories)?, steps].concat())
    }

    /// Lists the uncommitted steps of files that have been moved, under their new names.
    fn list_moved_steps(&self, steps: &[(RepoPath, Step)], histories: &Histories) -> Result<Vec<(RepoPath, Step)>> {
        let destinations: BTreeMap<&FileState, &RepoPath> = steps
            .iter()
            .filter(|(_, step)| step.state != FileState::Missing)
            .map(|(path, step)| (&step.state, path))
            .collect();
        let destination_of = |history: &History| destinations.get(history.state()?).copied();

        let removed = steps.iter().filter(|(_, step)| step.state == FileState::Missing);
        let mut sources: Histories = removed
            .filter_map(|(path, _)| Some((path.clone(), histories.get(path)?.clone())))
            .filter(|(_, history)| destination_of(history).is_some())
            .collect();
        if sources.is_empty() {
            return Ok(Vec::new());
        }
        compare_with_head(&self.git(), &mut sources)?;

        let mut moved = Vec::new();
        for (source, destination) in sources
            .values()
            .filter_map(|source| Some((source, destination_of(source)?)))
        {
            // The destination is missing from `HEAD`, so such a step would pass for a commit.
            let steps = source
                .uncommitted()
                .iter()
                .filter(|step| step.state != FileState::Missing);
            moved.extend(steps.map(|step| (destination.clone(), step.clone())));
        }
        Ok(moved)
    }

    fn list_changes(&self, paths: &[RepoPath]) -> Result<Vec<StatusEntry>> {
        if paths.is_empty() {
            return Ok(Vec::new());
        }
        self.git().status(&["--untracked-files=all"], paths)
    }

    fn is_directory(&self, path: &RepoPath) -> bool {
        path.under(&self.root)
            .symlink_metadata()
            .is_ok_and(|found| found.is_dir())
    }
}
