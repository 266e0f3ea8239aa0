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
    /// The state that it left the file in.
    pub(crate) state: FileState,
    /// What it did to the file's entry in the index, if that's all it changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) staging: Option<Staging>,
}

/// A change that's only in the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Staging {
    /// The file stays, but git is to stop tracking it.
    Untracked,
    /// Its entry has changed in some other way, such as its mode.
    Updated,
}

/// How a file was taken out of git.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Removal {
    /// It was left on disk, as by `git rm --cached`.
    Untracked,
    Deleted,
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
    /// How many of the first steps are settled, which means that they've been committed or undone.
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

    /// Returns how the file was last taken out of git, if that has happened since it was committed.
    pub(crate) fn last_removal(&self) -> Option<Removal> {
        for step in self.uncommitted().iter().rev() {
            if step.staging == Some(Staging::Untracked) {
                return Some(Removal::Untracked);
            }
            if step.state == FileState::Missing {
                return Some(Removal::Deleted);
            }
        }
        None
    }

    /// Counts the steps up to the last one that left the file as `committed`. Unless git `reads_modes`, only the content
    /// has to match.
    fn count_steps_to(&self, committed: &FileState, reads_modes: bool) -> Option<usize> {
        let is_match = |step: &Step| {
            let is_same = if reads_modes {
                step.state == *committed
            } else {
                step.state.has_same_content(committed)
            };
            step.staging.is_none() && is_same
        };
        self.steps.iter().rposition(is_match).map(|index| index + 1)
    }

    /// Like [`Self::count_steps_to`], for the committed file `entry`, whose content is `blob`.
    fn count_steps_to_blob(
        &self,
        git: &Git,
        entry: &TreeEntry,
        blob: &[u8],
        reads_modes: bool,
    ) -> Result<Option<usize>> {
        let count_to = |content: &[u8]| self.count_steps_to(&FileState::of_blob(entry.mode, content), reads_modes);
        let count = count_to(blob);
        // Git never converts a link, and a single step isn't worth starting another process for.
        if count.is_some() || entry.mode == Mode::Symlink || self.steps.len() <= 1 {
            return Ok(count);
        }

        // The file on disk may differ from its blob because git applies filters when it checks a file out.
        if let Some(count) = count_to(&git.read_as_checked_out(entry)?) {
            return Ok(Some(count));
        }

        // Or it may have CRLF line endings, which git changed to LF when the file was committed.
        let lines: Vec<&[u8]> = blob.split(|byte| *byte == b'\n').collect();
        Ok(count_to(&lines.join(&b"\r\n"[..])))
    }

    /// Returns whether it begins with a state that nobody is known to have made, and that can't be compared with a commit.
    fn has_opaque_start(&self) -> bool {
        let first = self.steps.first();
        first.is_some_and(|step| step.author.is_none() && matches!(step.state, FileState::Opaque(_)))
    }
}

/// Works out which steps are settled: in each history, those up to the last one that left the file as it is in `HEAD`.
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

    // Without committed files there are no modes to compare, which saves asking git.
    let reads_modes = committed.is_empty() || git.reads_modes()?;

    for (path, history) in histories {
        let count = match committed.get(path) {
            // `HEAD` doesn't have the file.
            None => history.count_steps_to(&FileState::Missing, reads_modes),
            Some((entry, Some(blob))) => history.count_steps_to_blob(git, entry, blob, reads_modes)?,
            // It's too large to compare, or a submodule.
            Some((_, None)) => None,
        };

        history.settled = match count {
            Some(count) => count,
            // If there's no telling whether the file had changes to begin with, assume that it had none.
            None if history.has_opaque_start() => 1,
            None => 0,
        };
    }
    Ok(())
}
