//! Records what a tool finds before it runs, and what it leaves behind.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use agentcoord_git::{RepoPath, Result, StatusEntry};
use agentcoord_util::duration::now_millis;

use super::history::{Author, Histories, History, Staging, Step, compare_with_head};
use super::journal::{Entry, Journal, OpenCall};
use super::state::FileState;

/// A use of a tool that changes files.
#[derive(Clone, Copy, Debug)]
pub struct ToolCall<'a> {
    /// Its ID, which is unique among its agent's calls.
    pub id: &'a str,
    /// Its agent.
    pub author: &'a Author,
    /// The files and directories that it's expected to change.
    pub paths: &'a BTreeSet<RepoPath>,
    /// Whether it's an edit, rather than a command.
    pub is_edit: bool,
    /// The paths that it only changes in the index.
    pub index_only: &'a [PathBuf],
    /// The paths that it removes from the index and from the disk alike.
    pub removed_by_git: &'a [PathBuf],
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

/// What a call has done to one file.
#[derive(Clone, Copy, Debug)]
enum Effect {
    /// It has taken the file out of the index but left it on disk, as `git rm --cached FILE` does.
    Untracked,
    /// It has only changed the file's entry in the index, as `git update-index --chmod=+x FILE` does.
    Staged,
    /// It has removed the file and then made a new one, as `git rm FILE && echo new > FILE` does.
    Recreated,
    /// It has created, edited or deleted the file on disk, as an edit or `rm FILE` does.
    Changed,
    /// The file is still as the journal last saw it.
    Unchanged,
}

impl Effect {
    /// Returns the steps that record this effect. `step` has the call's author and the file's current state.
    fn into_steps(self, step: Step) -> Vec<Step> {
        match self {
            Self::Untracked => vec![Step {
                staging: Some(Staging::Untracked),
                ..step
            }],
            Self::Staged => vec![Step {
                staging: Some(Staging::Updated),
                ..step
            }],
            Self::Recreated => {
                let removal = Step::new(step.author.as_ref(), FileState::Missing);
                vec![removal, step]
            }
            Self::Changed => vec![step],
            Self::Unchanged => Vec::new(),
        }
    }
}

/// What `git status` says about the index entries of a call's files.
struct IndexStatus<'a> {
    staged: BTreeSet<&'a RepoPath>,
    removed: BTreeSet<&'a RepoPath>,
    untracked: BTreeSet<&'a RepoPath>,
}

impl<'a> IndexStatus<'a> {
    fn new(status: &'a [StatusEntry]) -> Self {
        let list = |is_wanted: fn(&StatusEntry) -> bool| -> BTreeSet<&'a RepoPath> {
            let wanted = status.iter().filter(|entry| is_wanted(entry));
            wanted.map(|entry| &entry.path).collect()
        };

        Self {
            staged: list(StatusEntry::is_staged),
            removed: list(StatusEntry::is_removal_staged),
            untracked: list(StatusEntry::is_untracked),
        }
    }
}

impl Journal {
    /// Records that a tool is about to run. This only starts git if it may change a whole directory.
    pub fn begin(&self, call: ToolCall<'_>) -> Result<()> {
        let directories = call.paths.iter().filter(|path| self.is_directory(path));
        let status = self.list_changes(&["--ignored=matching"], &directories.cloned().collect::<Vec<_>>())?;

        // An ignored file has to stay out of git, even if it's moved to where it isn't ignored.
        let mut found: BTreeMap<&RepoPath, Option<Staging>> = call.paths.iter().map(|path| (path, None)).collect();
        for entry in &status {
            found.insert(&entry.path, entry.is_ignored().then_some(Staging::Untracked));
        }

        // These steps have no author, because they only record what was there before the call.
        let steps = found.into_iter().map(|(path, staging)| {
            let step = Step::new(None, self.read_state(path));
            Entry::Step(path.clone(), Step { staging, ..step })
        });
        self.append(steps.chain([Entry::Began(self.to_open_call(call))]).collect())
    }

    /// Records what tools have changed, and returns those files.
    pub fn finish(&self, ending: Ending<'_>) -> Result<BTreeSet<RepoPath>> {
        let contents = self.read()?;
        let calls = self.select_ended_calls(contents.calls, ending);

        let mut entries = Vec::new();
        let mut changed = BTreeSet::new();
        for call in calls {
            for (path, step) in self.observe(&call, &contents.histories)? {
                if matches!(ending, Ending::Abandoned(_)) {
                    entries.push(Entry::Step(path.clone(), mark_as_uncertain(&step)));
                }
                changed.insert(path.clone());
                entries.push(Entry::Step(path, step));
            }
            entries.push(Entry::Ended(call.author.name, call.id));
        }
        self.append(entries)?;
        Ok(changed)
    }

    /// Picks the calls that are over from among the open ones.
    fn select_ended_calls(&self, mut calls: Vec<OpenCall>, ending: Ending<'_>) -> Vec<OpenCall> {
        match ending {
            Ending::Abandoned(agent) => calls.retain(|call| call.author.name == agent),
            Ending::Returned(returned) => {
                calls.retain(|call| call.author.name == returned.author.name && call.id == returned.id);
                // Some coding agents only report an edit afterward, so the journal has no record of its beginning.
                if calls.is_empty() && returned.is_edit && !returned.paths.is_empty() {
                    calls.push(self.to_open_call(returned));
                }
            }
        }
        calls
    }

    /// Records the state of the files that an agent or its subagents were the last to change. Call this as a turn ends
    /// and as the next begins, to tell a person's changes from those of a formatter that runs after each edit.
    pub fn mark_turn(&self, agent: &Author, is_beginning: bool) -> Result<()> {
        let contents = self.read()?;
        let mut steps = Vec::new();

        for (path, history) in &contents.histories {
            let last_author = history.steps.iter().rev().find_map(|step| step.author.as_ref());
            let is_busy = |call: &OpenCall| call.paths.iter().any(|other| path.starts_with(other));
            if last_author.is_none_or(|author| author.lead != agent.lead) || contents.calls.iter().any(is_busy) {
                continue;
            }

            let mut step = Step::new(None, self.read_state(path));
            step.is_inherited = is_beginning;
            if history.state() != Some(&step.state) {
                steps.push((path.clone(), step));
            }
        }
        self.add_steps(steps)
    }

    /// Records that a file has changed during a command of the agent that holds it. The command probably did that, as
    /// a formatter would, but someone else may have.
    pub fn adopt(&self, author: &Author, paths: &BTreeSet<RepoPath>) -> Result<()> {
        let histories = self.read()?.histories;
        let mut steps = Vec::new();

        for path in paths {
            let state = self.read_state(path);
            let has_changed = histories
                .get(path)
                .is_some_and(|history| history.state() != Some(&state));

            if has_changed {
                let step = Step::new(Some(author), state);
                steps.push((path.clone(), mark_as_uncertain(&step)));
                steps.push((path.clone(), step));
            }
        }
        self.add_steps(steps)
    }

    /// Lists the steps that a call has taken so far.
    pub(super) fn observe(&self, call: &OpenCall, histories: &Histories) -> Result<Vec<(RepoPath, Step)>> {
        let status = self.list_changes(&[], &self.list_paths_to_ask_about(call, histories))?;
        let index = IndexStatus::new(&status);

        let mut steps = Vec::new();
        for path in list_candidate_paths(call, &status, histories) {
            let step = Step::new(Some(&call.author), self.read_state(path));
            let effect = classify_effect(call, path, &step.state, &index, histories);
            steps.extend(effect.into_steps(step).into_iter().map(|step| (path.clone(), step)));
        }

        // A history is in chronological order, and the steps that a moved file brings along happened before this call.
        let inherited = self.list_moved_steps(&steps, histories)?;
        Ok([inherited, steps].concat())
    }

    /// Lists the paths to run `git status` on. Starting git is slow, so an ordinary edit does without it.
    fn list_paths_to_ask_about(&self, call: &OpenCall, histories: &Histories) -> Vec<RepoPath> {
        let uses_index = !call.index_only.is_empty() || !call.removed_by_git.is_empty();
        if uses_index {
            return call.paths.iter().cloned().collect();
        }
        if call.is_edit {
            return Vec::new();
        }

        // Only git knows what a directory contained. A deleted one looks like any other path that never existed.
        let may_be_directory =
            |path: &&RepoPath| last_state(histories, path) == Some(&FileState::Missing) || self.is_directory(path);
        call.paths.iter().filter(may_be_directory).cloned().collect()
    }

    /// Lists the uncommitted steps of files that have been moved, under their new names.
    fn list_moved_steps(&self, steps: &[(RepoPath, Step)], histories: &Histories) -> Result<Vec<(RepoPath, Step)>> {
        // A file has been moved if it's gone, and its last content has turned up under another name.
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
        for source in sources.values() {
            let Some(destination) = destination_of(source) else {
                continue;
            };
            // Leave out the steps in which the file was missing. `HEAD` doesn't have the destination either, so such a
            // step would match it, and everything before that step would seem to have been committed.
            let steps = source
                .uncommitted()
                .iter()
                .filter(|step| step.state != FileState::Missing);
            let is_inherited = steps.clone().all(|step| step.author.is_none());
            for mut step in steps.cloned() {
                step.is_inherited |= is_inherited;
                moved.push((destination.clone(), step));
            }
        }
        Ok(moved)
    }

    /// Converts a call into the form that the journal stores, dropping any index paths in other checkouts.
    fn to_open_call(&self, call: ToolCall<'_>) -> OpenCall {
        let locate = |paths: &[PathBuf]| {
            let located = paths.iter().filter_map(|path| Self::locate(path));
            located
                .filter_map(|(root, path)| (root == self.root).then_some(path))
                .collect()
        };

        OpenCall {
            id: call.id.to_owned(),
            author: call.author.clone(),
            at: now_millis(),
            paths: call.paths.clone(),
            is_edit: call.is_edit,
            is_script: false,
            index_only: locate(call.index_only),
            removed_by_git: locate(call.removed_by_git),
            overtaken: BTreeSet::new(),
        }
    }

    fn list_changes(&self, options: &[&str], paths: &[RepoPath]) -> Result<Vec<StatusEntry>> {
        if paths.is_empty() {
            return Ok(Vec::new());
        }
        self.git()
            .status(&[&["--untracked-files=all"], options].concat(), paths)
    }

    fn is_directory(&self, path: &RepoPath) -> bool {
        path.under(&self.root)
            .symlink_metadata()
            .is_ok_and(|found| found.is_dir())
    }
}

/// Lists the files that a call may have changed.
fn list_candidate_paths<'a>(
    call: &'a OpenCall,
    status: &'a [StatusEntry],
    histories: &'a Histories,
) -> BTreeSet<&'a RepoPath> {
    let mut paths: BTreeSet<&RepoPath> = call.paths.iter().collect();

    // A directory stands for the files in it: those that git reports now, and those that the journal already knows.
    paths.extend(status.iter().map(|entry| &entry.path));
    let known = histories.keys();
    paths.extend(known.filter(|path| path.parents().any(|dir| call.paths.contains(&dir))));

    // A change that another agent's tool has been credited with isn't this call's.
    paths.retain(|path| !call.overtaken.contains(*path));
    paths
}

/// Works out what a call has done to the file at `path`, which is now in the given `state`.
fn classify_effect(
    call: &OpenCall,
    path: &RepoPath,
    state: &FileState,
    index: &IndexStatus<'_>,
    histories: &Histories,
) -> Effect {
    let exists = *state != FileState::Missing;

    if exists && is_among(path, &call.index_only) {
        if index.removed.contains(path) || index.untracked.contains(path) {
            return Effect::Untracked;
        }
        if index.staged.contains(path) {
            return Effect::Staged;
        }
    }
    if exists && is_among(path, &call.removed_by_git) && index.removed.contains(path) {
        return Effect::Recreated;
    }

    if last_state(histories, path) == Some(state) {
        Effect::Unchanged
    } else {
        Effect::Changed
    }
}

/// Returns the step to record just before one whose author is only a guess. It makes the same change without an
/// author, so the history shows that someone else may have had a part in it.
fn mark_as_uncertain(step: &Step) -> Step {
    Step::new(None, step.state.clone())
}

fn last_state<'a>(histories: &'a Histories, path: &RepoPath) -> Option<&'a FileState> {
    histories.get(path).and_then(History::state)
}

/// Returns whether a path is one of `paths`, or inside one.
fn is_among(path: &RepoPath, paths: &[RepoPath]) -> bool {
    paths.iter().any(|other| path.starts_with(other))
}
