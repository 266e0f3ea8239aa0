//! The queue's files as 45eb191e wrote them.

use std::path::{Path, PathBuf};

use agentcoord_git::{Checkout, CommitId, GitError};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::entry::WorkerError;
use crate::error::{LandError, Result};

/// `agentcoord/land/state` in the shared git directory.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct State {
    pub(super) entries: Vec<Entry>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Entry {
    pub(super) branch: String,
    pub(super) agent: Option<String>,
    pub(super) phase: String,
    pub(super) root: PathBuf,
    pub(super) tip: CommitId,
    /// An earlier tip of the branch that has landed. Nothing says what it landed as.
    pub(super) before: Option<CommitId>,
    pub(super) is_squashed: bool,
    pub(super) process: u32,
    /// What replaces `tip`, once the target contains it.
    pub(super) landed: Option<CommitId>,
}

/// The content of a worktree's [`outcome_file`].
#[derive(Debug, Deserialize)]
pub(super) struct Unread {
    pub(super) outcome: Outcome,
    pub(super) head: CommitId,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
    Landed {
        commit: String,
        commits: usize,
        seconds: u64,
        task: Option<String>,
        kept: Vec<String>,
        notes: Vec<String>,
    },
    Nothing,
    Conflict,
    Failed {
        why: String,
        log: PathBuf,
        onto: CommitId,
    },
    Cancelled,
    Error(WorkerError),
}

/// Returns the file that a worktree's worker keeps locked, and leaves its outcome in.
pub(super) fn outcome_file(checkout: &Checkout) -> PathBuf {
    checkout.git_dir.join("agentcoord/landing")
}

/// Reads one of these files. An empty file is how that release said "nothing".
pub(super) fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    if path.metadata().map_or(true, |found| found.len() == 0) {
        return Ok(None);
    }
    let json = std::fs::read(path).map_err(LandError::io("read", path))?;
    serde_json::from_slice(&json).map_err(|source| {
        GitError::DamagedState {
            path: path.to_owned(),
            source,
        }
        .into()
    })
}
