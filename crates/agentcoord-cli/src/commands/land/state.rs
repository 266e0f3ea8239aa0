//! What the landings of a repository know of each other: a note in the git directory that all worktrees share.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::memo;
use crate::process::checkout::Checkout;

/// The directory of landings, in that of AgentCoord.
pub(super) const DIRECTORY: &str = "land";

/// Failed trees that are remembered.
const KEPT: usize = 20;

/// How far a branch has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Phase {
    /// It is in the queue.
    #[default]
    Waits,
    Cancelled,
    /// The check has failed, and no command has said so yet.
    CheckFailed,
    /// The agent must resolve a conflict, and no command has said so yet.
    Conflict,
    Over,
}

/// A branch that lands.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) branch: String,
    /// The agent that lands it.
    pub(super) agent: Option<String>,
    pub(super) phase: Phase,
    /// The root of its worktree.
    pub(super) root: PathBuf,
    /// The commit that lands.
    pub(super) tip: String,
    /// The commit of the branch that has landed before, if the branch still has it.
    pub(super) before: Option<String>,
    pub(super) is_squashed: bool,
    /// Whether its agent has just resolved a conflict. It goes before others, so that main does not move under it again.
    #[serde(default)]
    pub(super) is_resolved: bool,
    /// The process that lands it.
    pub(super) process: i32,
    /// The commit that takes its place. The branch has landed when the target contains this commit.
    pub(super) landed: Option<String>,
    /// The files in which lines of the branch and of the target were kept.
    pub(super) kept: BTreeSet<String>,
}

impl Entry {
    /// Returns the commits whose history does not land: that of the target, then what has landed of the branch before.
    pub(super) fn without<'a>(&'a self, target: &'a str) -> Vec<&'a str> {
        std::iter::once(target).chain(self.before.as_deref()).collect()
    }
}

/// A check that runs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Running {
    /// The last branch in the checked state.
    pub(super) branch: String,
    pub(super) since: SystemTime,
    /// Its process group.
    pub(super) group: u32,
}

/// A state that has not passed the check.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Failure {
    /// Its tree.
    pub(super) tree: String,
    pub(super) why: String,
    /// The file with the output of the check.
    pub(super) log: PathBuf,
}

/// The note.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    pub(super) entries: Vec<Entry>,
    pub(super) running: Option<Running>,
    failures: Vec<Failure>,
}

impl State {
    /// Changes the note. Other landings wait meanwhile.
    pub(super) fn change<T>(checkout: &Checkout, change: impl FnOnce(&mut Self) -> T) -> T {
        memo::change(&directory(checkout).join("state"), change)
    }

    pub(super) fn entry(&mut self, branch: &str) -> Option<&mut Entry> {
        self.entries.iter_mut().find(|entry| entry.branch == branch)
    }

    /// Returns the entry of a worktree.
    pub(super) fn here(&mut self, checkout: &Checkout) -> Option<&mut Entry> {
        self.entries.iter_mut().find(|entry| entry.root == checkout.root)
    }

    /// Notes a branch in the place of what was known of it.
    pub(super) fn enter(&mut self, entry: Entry) {
        // A worktree lands one branch at a time. Those that are deleted have left their entries.
        self.entries.retain(|known| known.branch != entry.branch && known.root != entry.root && known.root.exists());
        self.entries.push(entry);
    }

    pub(super) fn waiting(&mut self, branch: &str) -> Option<&mut Entry> {
        self.entry(branch).filter(|entry| entry.phase == Phase::Waits)
    }

    pub(super) fn end(&mut self, branch: &str, phase: Phase) {
        if let Some(entry) = self.entry(branch) {
            entry.phase = phase;
        }
    }

    pub(super) fn has_failed(&self, tree: &str) -> bool {
        self.failures.iter().any(|failure| failure.tree == tree)
    }

    pub(super) fn fail(&mut self, failure: Failure) {
        self.failures.push(failure);
        for old in self.failures.drain(..self.failures.len().saturating_sub(KEPT)) {
            drop(std::fs::remove_file(old.log));
        }
    }

    /// Returns why a tree has failed, and forgets it: its agent decides whether the check runs again.
    pub(super) fn take_failure(&mut self, tree: &str) -> Option<Failure> {
        let at = self.failures.iter().position(|failure| failure.tree == tree)?;
        Some(self.failures.remove(at))
    }
}

/// Returns the directory with the notes and the outputs of checks.
pub(super) fn directory(checkout: &Checkout) -> PathBuf {
    checkout.common_dir.join("agentcoord").join(DIRECTORY)
}

/// Returns the note of the landing in a worktree. Its process has it open, and leaves the outcome there.
pub(super) fn outcome_of(checkout: &Checkout) -> PathBuf {
    checkout.git_dir.join("agentcoord/landing")
}
