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
    /// The key of the conversation that it's a subagent in. Earlier releases don't record this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent_conversation: Option<String>,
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
    /// Whether it was made between two turns of the agent that had last changed the file, or before an agent moved it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_inherited: bool,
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

/// What `HEAD` has at a path.
enum Committed<'a> {
    Missing,
    /// A file or a link, with its content.
    Blob(&'a TreeEntry, Vec<u8>),
    /// A submodule, or a file that's too large to compare.
    Opaque,
}

/// What has to match for a file to count as unchanged since it was committed.
#[derive(Clone, Copy)]
enum Comparison {
    ContentAndMode,
    /// Git ignores the executable bit on disk, as it does when `core.fileMode` is false.
    ContentOnly,
}

impl Comparison {
    fn is_same(self, state: &FileState, committed: &FileState) -> bool {
        match self {
            Self::ContentAndMode => state == committed,
            Self::ContentOnly => state.has_same_content(committed),
        }
    }
}

impl Step {
    pub(crate) fn new(author: Option<&Author>, state: FileState) -> Self {
        Self {
            author: author.cloned(),
            state,
            staging: None,
            is_inherited: false,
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

    /// Lists the uncommitted steps, after any whose result disappeared and came back unchanged, as it does from the stash.
    pub(super) fn list_surviving(&self) -> Vec<&Step> {
        let clean = self.steps[..self.settled].last().map(|step| &step.state);
        let stretches = self.steps[..self.settled].split(|step| Some(&step.state) == clean);
        let earlier: Vec<_> = stretches.skip(1).filter(|steps| !steps.is_empty()).collect();

        let mut surviving = Vec::from_iter(self.uncommitted());
        for steps in earlier.into_iter().rev() {
            let back = surviving.first().map(|step| &step.state);
            if back == Some(&FileState::Missing) || back != steps.last().map(|step| &step.state) {
                break;
            }
            surviving.splice(..0, steps);
        }
        surviving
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

    /// Returns how many of the first steps are settled, given what `HEAD` has at the file's path.
    fn count_settled(&self, git: &Git, committed: &Committed<'_>, comparison: Comparison) -> Result<usize> {
        let last_match = match committed {
            Committed::Missing => self.find_last_match(&FileState::Missing, comparison),
            Committed::Blob(entry, blob) => self.find_last_match_with_blob(git, entry, blob, comparison)?,
            Committed::Opaque => None,
        };

        Ok(match last_match {
            // That step is settled, and so is every step before it.
            Some(index) => index + 1,
            // If there's no telling whether the file had changes to begin with, assume that it had none.
            None if self.has_opaque_start() => 1,
            None => 0,
        })
    }

    /// Returns the index of the last step that left the file in the `committed` state. Steps that only changed git's
    /// index don't count.
    fn find_last_match(&self, committed: &FileState, comparison: Comparison) -> Option<usize> {
        let is_match = |step: &Step| step.staging.is_none() && comparison.is_same(&step.state, committed);
        self.steps.iter().rposition(is_match)
    }

    /// Like [`Self::find_last_match`], but tries each form that the `blob` of `entry` may have on disk.
    fn find_last_match_with_blob(
        &self,
        git: &Git,
        entry: &TreeEntry,
        blob: &[u8],
        comparison: Comparison,
    ) -> Result<Option<usize>> {
        let find = |content: &[u8]| self.find_last_match(&FileState::of_blob(entry.mode, content), comparison);
        if let Some(index) = find(blob) {
            return Ok(Some(index));
        }

        // Git never converts a link, and a single step isn't worth starting another process for.
        if entry.mode == Mode::Symlink || self.steps.len() <= 1 {
            return Ok(None);
        }

        // The file on disk may differ from its blob because git applies filters when it checks a file out.
        if let Some(index) = find(&git.read_as_checked_out(entry)?) {
            return Ok(Some(index));
        }

        // Or it may have CRLF line endings, which git changed to LF when the file was committed.
        let lines: Vec<&[u8]> = blob.split(|byte| *byte == b'\n').collect();
        Ok(find(&lines.join(&b"\r\n"[..])))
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
    let committed_files = read_committed(git, &entries)?;

    // Without committed files there are no modes to compare, which saves asking git.
    let comparison = if committed_files.is_empty() || git.reads_modes()? {
        Comparison::ContentAndMode
    } else {
        Comparison::ContentOnly
    };

    for (path, history) in histories {
        let committed = committed_files.get(path).unwrap_or(&Committed::Missing);
        history.settled = history.count_settled(git, committed, comparison)?;
    }
    Ok(())
}

/// Reads the content of the `entries` that are small enough to compare.
fn read_committed<'a>(git: &Git, entries: &'a [TreeEntry]) -> Result<BTreeMap<&'a RepoPath, Committed<'a>>> {
    let blobs = git.read_small_blobs(entries, MAX_HASHED_BYTES)?;

    let mut files = BTreeMap::new();
    for (entry, blob) in entries.iter().zip(blobs) {
        let committed = match blob {
            Some(blob) => Committed::Blob(entry, blob),
            None => Committed::Opaque,
        };
        files.insert(&entry.path, committed);
    }
    Ok(files)
}
