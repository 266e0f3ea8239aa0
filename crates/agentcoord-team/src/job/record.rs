//! The little about a job that has to survive its runner.

use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::task::TaskDetail;
use agentcoord_git::{RepoPath, TreeId};
use agentcoord_util::digest::short_digest;
use serde::{Deserialize, Serialize};

/// What's stored about a task until it's done.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct JobRecord {
    /// A digest of the task's text, which a person can edit.
    text: Option<String>,
    /// The files as the setup left them, before any agent had started.
    pub(crate) untouched: Option<TreeId>,
    /// The worktree that has its work. Without one, the work is on its branch.
    pub(crate) worktree: Option<usize>,
    /// The ignored files that were copied there.
    pub(crate) provided: Vec<RepoPath>,
    /// The agent that's running there.
    pub(crate) process: Option<ProcessIdentity>,
    pub(crate) session: Option<Session>,
    /// How often the work has been sent back because of a fault, and because of a conflict.
    pub(crate) faults: u32,
    pub(crate) conflicts: u32,
    /// Why the work hasn't landed, for the next agent.
    pub(crate) feedback: Option<String>,
    /// The agent's closing words, from when it first had something to land.
    pub(crate) summary: Option<String>,
    /// Whether the worktree has a conflict that no agent has started on.
    pub(crate) is_conflict_untouched: bool,
}

impl JobRecord {
    /// Returns whether the work was done for what the task says now.
    pub(crate) fn is_for(&self, detail: &TaskDetail) -> bool {
        self.text.as_ref().is_none_or(|text| *text == digest_text(detail))
    }

    /// If the task has been edited, an agent has to read it again, even if the work was ready to land.
    pub(crate) fn assign_to(&mut self, detail: &TaskDetail) {
        if !self.is_for(detail) {
            self.summary = None;
            self.session = None;
        }
        self.text = Some(digest_text(detail));
    }

    /// Otherwise the work only has to be landed.
    pub(crate) fn needs_agent(&self) -> bool {
        self.summary.is_none() || self.feedback.is_some()
    }
}

/// A conversation that can be resumed. Agents store those by directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Session {
    pub(crate) id: String,
    pub(crate) agent: String,
    pub(crate) worktree: usize,
    pub(crate) cost: f64,
}

fn digest_text(detail: &TaskDetail) -> String {
    short_digest([&detail.task.title, detail.description.as_deref().unwrap_or_default()])
}
