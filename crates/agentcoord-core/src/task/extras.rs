//! The facts about a task that have to survive when an earlier release rewrites its own record.

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::ids::Id;
use crate::time::{LeaseMs, WallMs};

/// What a task's own record has no room for: the options that it needs later, what has come of them, and when it was
/// requeued.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TaskExtras {
    /// The tag of its cleanup tasks.
    pub(crate) cleanup: Option<String>,
    /// How many attempts they get, unless that's the default.
    pub(crate) cleanup_attempts: Option<u32>,
    /// The short ID of the latest one.
    pub(crate) last_cleanup: Option<String>,
    /// The token of the claim that was cancelled, if that cleanup was delayed so that its run could stop.
    pub(crate) stopping: Option<u64>,
    /// Set until its first claim, but only for a task where that matters: a cleanup that was delayed, or a queued
    /// rerun.
    pub(crate) is_unclaimed: Option<bool>,
    /// The ID that its payload and unedited description are stored under, if a later request has been merged into it.
    pub(crate) texts_id: Option<String>,
    /// The short ID of the task with the same key that it has had to wait for.
    pub(crate) predecessor: Option<String>,
    /// The short ID of the latest task that has waited for this one in that way.
    pub(crate) successor: Option<String>,
    /// The short ID of the latest rerun that has taken its key, unless it had completed by then.
    pub(crate) superseded_by: Option<String>,
    pub(crate) trace_context: Option<String>,
    /// The Python module of the definition that built it.
    pub(crate) module: Option<String>,
    /// When it last began to wait for a worker, unless that was when it was created.
    pub(crate) ready_since: Option<WallMs>,
    /// The names of its Python definition's parameters, starting with the payload's.
    pub(crate) parameters: Option<Vec<String>>,
}

impl TaskExtras {
    /// Returns the ID that a task's payload and arguments are stored under.
    pub(crate) fn find_texts_id(&self, task: &Id) -> Result<Id> {
        match &self.texts_id {
            Some(merged) => merged.parse(),
            None => Ok(task.clone()),
        }
    }
}

/// A worker's run whose task has been cancelled, but that may still be going. The record expires when its time is up.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct StoppingRun {
    /// The token of its claim.
    pub(crate) token: u64,
    /// When its time is up.
    pub(crate) ends: LeaseMs,
    /// The short IDs of the tasks that have been delayed until then.
    pub(crate) followers: Vec<String>,
    /// Whether its task has started over since, and has no use for its steps.
    pub(crate) is_outdated: bool,
}
