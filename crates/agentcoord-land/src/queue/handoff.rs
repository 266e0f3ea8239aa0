//! What the queue remembers about the branches that agents have left to land in the background.
//!
//! This is in `handoffs.json` rather than in the entries, for two reasons. Older versions rewrite `queue.json` without
//! the fields they don't know. And a handoff lasts until its commits have landed, which may take several entries.

use std::path::Path;

use agentcoord::core::ids::{Id, Token};
use agentcoord::core::task::Task;
use agentcoord::escape::quote_excerpt;
use agentcoord_git::{CommitId, common_dir_of, state_file};
use serde::{Deserialize, Serialize};

use super::entry::Entry;
use super::store::{Queue, STATE_LOCK_WAIT, lock_file};
use crate::error::Result;

/// Commits that an agent has queued without waiting for the outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handoff {
    /// The entry that was queued.
    pub id: Id,
    /// The agent that queued it.
    pub agent: Option<String>,
    /// The task that the commits are for.
    pub task: Option<HeldTask>,
    /// Whether the branch was created just for this landing, because the agent's own was still in the queue.
    pub is_snapshot: bool,

    /// The last of the commits.
    pub(crate) tip: CommitId,
    /// The only entry that may land them. That's `id`, until a fix takes over.
    pub(crate) carrier: Id,
    /// The carrier's branch.
    pub(crate) branch: String,
    /// The thread that tells people why they didn't land.
    pub(crate) thread: Option<String>,
    /// Whether the agent has heard that the worker was killed.
    pub(crate) is_interruption_reported: bool,
}

/// A claim that the merge queue holds on an agent's behalf.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldTask {
    /// The task's short ID.
    pub key: String,
    /// The task's title.
    pub title: String,
    pub(crate) token: Token,
    /// The session that it came from.
    pub(crate) agent_session: Id,
    /// The session that holds it, and the name of that session's agent.
    pub(crate) holder: Id,
    pub(crate) holder_name: String,
}

impl HeldTask {
    /// Returns whether this is still the claim on `task`. A person may have cancelled or reassigned it.
    pub fn is_claim_on(&self, task: &Task) -> bool {
        task.key == self.key && task.session.as_ref() == Some(&self.holder)
    }

    /// Names the task within a sentence, by its ID and its quoted title.
    pub fn label(&self) -> String {
        format!("{} {}", self.key, quote_excerpt(&self.title))
    }
}

impl Handoff {
    /// Creates the handoff for an entry that's about to be queued.
    pub fn new(entry: &Entry, task: Option<HeldTask>, is_snapshot: bool) -> Self {
        Self {
            id: entry.id.clone(),
            agent: entry.agent.clone(),
            task,
            is_snapshot,
            tip: entry.tip.clone(),
            carrier: entry.id.clone(),
            branch: entry.branch.clone(),
            thread: None,
            is_interruption_reported: false,
        }
    }

    pub(crate) fn task_key(&self) -> Option<&str> {
        self.task.as_ref().map(|task| task.key.as_str())
    }
}

impl Queue {
    /// Locates the queue of the checkout at `root` without starting git, for callers that only care about handoffs.
    pub fn locate(root: &Path) -> Self {
        Self::in_git_dir(&common_dir_of(root))
    }

    /// Stores a handoff. Do this before submitting its entry, so that no worker sees one without the other.
    pub fn add_handoff(&self, handoff: Handoff) -> Result<()> {
        self.update_handoffs(|handoffs| handoffs.push(handoff))
    }

    /// Finds an entry's handoff, if it lands in the background.
    pub fn find_handoff(&self, id: &Id) -> Result<Option<Handoff>> {
        Ok(self.handoffs()?.into_iter().find(|handoff| handoff.id == *id))
    }

    /// Lists the entries that land in the background and whose outcome the agent has yet to hear, in queue order.
    pub fn pending_handoffs(&self) -> Result<Vec<(Entry, Handoff)>> {
        let handoffs = self.handoffs()?;
        if handoffs.is_empty() {
            return Ok(Vec::new());
        }

        let with_handoff = |entry: Entry| {
            let handoff = handoffs.iter().find(|handoff| handoff.id == entry.id)?;
            Some((entry, handoff.clone()))
        };
        let unreported = self.entries()?.into_iter().filter(|entry| !entry.is_reported);
        Ok(unreported.filter_map(with_handoff).collect())
    }

    /// Lists the tasks that `agent` has handed to the queue, each with the branch that's on its way.
    pub fn queued_tasks(&self, agent: &str) -> Result<Vec<(HeldTask, String)>> {
        let mut pending = self.pending_handoffs()?;
        pending.retain(|(entry, _)| entry.outcome.is_none() && entry.agent.as_deref() == Some(agent));

        let with_task = |(entry, handoff): (Entry, Handoff)| Some((handoff.task?, entry.branch));
        Ok(pending.into_iter().filter_map(with_task).collect())
    }

    /// Sets whether the agent has heard that an entry's worker was killed, and returns whether that's a change.
    pub fn set_interruption_reported(&self, id: &Id, is_reported: bool) -> Result<bool> {
        self.update_handoffs(|handoffs| {
            let handoff = handoffs.iter_mut().find(|handoff| handoff.id == *id);
            handoff.is_some_and(|handoff| {
                std::mem::replace(&mut handoff.is_interruption_reported, is_reported) != is_reported
            })
        })
    }

    /// Lists all handoffs, oldest first.
    pub(crate) fn handoffs(&self) -> Result<Vec<Handoff>> {
        Ok(state_file::read(&self.dir.join("handoffs.json"))?.unwrap_or_default())
    }

    pub(crate) fn update_handoffs<T>(&self, change: impl FnOnce(&mut Vec<Handoff>) -> T) -> Result<T> {
        let _lock = lock_file(&self.dir.join("handoffs.lock"), STATE_LOCK_WAIT)?;

        let before = self.handoffs()?;
        let mut handoffs = before.clone();
        let result = change(&mut handoffs);
        if handoffs != before {
            state_file::write(&self.dir.join("handoffs.json"), &handoffs)?;
        }
        Ok(result)
    }
}
