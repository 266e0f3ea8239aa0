//! What a caller asks to land, and the answers that it can get.

use std::time::Duration;

use agentcoord_caller::Caller;

use super::draft::Draft;
use super::intent::TaskChoice;
use crate::conflict::Conflicts;
use crate::error::LandError;
use crate::submission::{Options, Submission};

/// What the caller wants to land, and how.
#[derive(Clone, Debug)]
pub struct Request {
    /// The agent that's asking, if it's known.
    pub caller: Option<Caller>,
    /// Which task to complete.
    pub task: TaskChoice,
    /// How to land. Its `task` field is ignored, because [`task`](Self::task) decides that.
    pub options: Options,
    /// Whether the branch may undo landings that were made since it started.
    pub may_revert: bool,
    /// Whether the caller may only want to wait for earlier submissions, with its current work unfinished.
    pub may_only_wait: bool,
    /// How long to wait for the remote before continuing with what we last fetched.
    pub max_fetch_time: Duration,
}

/// What a worktree has to offer.
#[derive(Debug)]
pub enum Plan {
    /// The branch can be submitted.
    Submit(Box<Draft>),
    /// These commits have been submitted already.
    Existing(Box<Submission>),
    /// The target already has everything on this branch.
    NothingToLand(String),
    /// The current work can't be submitted, for this reason, but there are earlier submissions to wait for.
    OnlyWait(LandError),
    /// This branch is in the middle of a rebase or merge, and the agent has to resolve it.
    Conflict(String, Conflicts),
}
