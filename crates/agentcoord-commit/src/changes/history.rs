//! The steps that have brought a file to its current state, and which of them are uncommitted.

use std::collections::BTreeMap;

use agentcoord_git::{Git, Mode, RepoPath, Result, TreeEntry};
use serde::{Deserialize, Serialize};

use super::state::{FileState, MAX_HASHED_BYTES};

/// The agent that made a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Author {
    /// Its name.
    pub name: String,
    /// The name and the lane of the agent that it works for, which is itself unless it's a subagent or runs inside one
    /// of our commands.
    pub lead: (String, String),
    /// The key of its conversation, unless it's a subagent there.
    pub conversation: Option<String>,
}

/// One change to a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Step {
    /// Who made it, if a hook saw that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) author: Option<Author>,
    /// What it left.
    pub(crate) state: FileState,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) staging: Option<Staging>,
}

/// A change that's only in the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Staging {
    /// The file stays, but git is to stop tracking it.
    Untracked,
    /// Something else, such as its mode.
    Updated,
}

impl Step {
    pub(crate) fn new(author: Option<&Author>, state: FileState) -> Self {
        Self {
            author: author.cloned(),
            state,
            staging: None,
        }
    }
}

/// The histories of a checkout's files.
pub(crate) type Histories = BTreeMap<RepoPath, History>;

/// What has happened to one file, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    pub(super) steps: Vec<Step>,
    /// How many of them have been committed or undone.
    pub(super) settled: usize,
}

impl History {
    /// Adds a step, unless it only confirms the last one.
    pub(crate) fn push(&mut self, step: Step) {
        if step.author.is_some() || step.staging.is_some() || self.state() != Some(&step.state) {
            self.steps.push(step);
        }
    }

    pub(super) fn state(&self) -> Option<&FileState> {
        self.steps.last().map(|step| &step.state)
    }

    /// Lists the steps that `HEAD` lacks. This needs [`compare_with_head`] first.
    pub(crate) fn uncommitted(&self) -> &[Step] {
        &self.steps[self.settled..]
    }

    /// Returns whether it was last taken out of git with the file left in place, or else by deleting it. It's `None` if
    /// neither has happened.
    pub(crate) fn was_untracked(&self) -> Option<bool> {
        self.uncommitted().iter().rev().find_map(|step| match step.staging {
            Some(Staging::Untracked) => Some(true),
            _ => (step.state == FileState::Missing).then_some(false),
        })
    }

    /// Finds how many steps it took to get to `committed` for the last time.
    fn find(&self, committed: &FileState, reads_modes: bool) -> Option<usize> {
        let is_same = |state: &FileState| state == committed || !reads_modes && state.has_same_content(committed);
        let is_match = |step: &Step| step.staging.is_none() && is_same(&step.state);
        self.steps.iter().rposition(is_match).map(|index| index + 1)
    }
}

/// Works out which steps are settled.
pub(super) fn compare_with_head(git: &Git, histories: &mut Histories) -> Result<()> {
    let paths: Vec<RepoPath> = histories.keys().cloned().collect();
    let mut entries = match git.find_head()? {
        Some(head) if !paths.is_empty() => git.list_files(head, &paths)?,
        _ => Vec::new(),
    };
    entries.retain(|entry| histories.contains_key(&entry.path));
    let blobs = git.read_small_blobs(&entries, MAX_HASHED_BYTES)?;
    let committed: BTreeMap<&RepoPath, (&TreeEntry, Option<Vec<u8>>)> = entries
        .iter()
        .zip(blobs)
        .map(|(entry, blob)| (&entry.path, (entry, blob)))
        .collect();

    let reads_modes = committed.is_empty() || git.reads_modes()?;

    for (path, history) in histories {
        let found = match committed.get(path) {
            None => history.find(&FileState::Missing, reads_modes),
            Some((_, None)) => None,
            Some((entry, Some(blob))) => {
                let find = |content: &[u8]| history.find(&FileState::of_blob(entry.mode, content), reads_modes);
                match find(blob) {
                    // Git may convert a file on its way out of a commit, or its line endings on the way in.
                    None if entry.mode != Mode::Symlink && history.steps.len() > 1 => {
                        let lines: Vec<&[u8]> = blob.split(|byte| *byte == b'\n').collect();
                        find(&git.read_as_checked_out(entry)?).or_else(|| find(&lines.join(&b"\r\n"[..])))
                    }
                    found => found,
                }
            }
        };

        // If there's no telling whether the file had changes to begin with, assume that it had none.
        let is_unknown = |first: &Step| first.author.is_none() && matches!(first.state, FileState::Opaque(_));
        history.settled = found.unwrap_or(history.steps.first().is_some_and(is_unknown).into());
    }
    Ok(())
}
