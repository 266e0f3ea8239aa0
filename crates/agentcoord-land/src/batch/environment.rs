//! What a landing needs from the program that runs it.

use std::path::Path;
use std::time::Duration;

use agentcoord::{CoordinationClient, FileLock};
use agentcoord_build_queue::BuildSlots;
use agentcoord_check::{Recipe, ScratchSettings};
use agentcoord_git::{Checkout, TreeId};

use crate::queue::Queue;

/// The decisions that depend on the user's settings and approvals.
pub trait Project {
    /// Returns the approved commands that check a tree, if there are any.
    fn recipe_for(&self, tree: &TreeId) -> Option<Recipe>;

    /// Returns the variables that tell a check which lock it runs under.
    fn lock_variables(&self, lock: &FileLock) -> Vec<(String, String)>;
}

/// What a landing needs from the program that runs it.
#[derive(Clone, Copy)]
pub struct Environment<'a> {
    /// Any checkout of the repository.
    pub checkout: &'a Checkout,
    /// The repository's queue.
    pub queue: &'a Queue,
    /// The session that takes the queue's lock, and writes to people.
    pub client: &'a CoordinationClient,
    /// The project's settings.
    pub project: &'a dyn Project,
    /// The settings for the scratch worktree.
    pub scratch: &'a ScratchSettings,
    /// The machine's build slots, unless they're turned off.
    pub slots: Option<&'a BuildSlots>,
    /// The `sh` that runs checks.
    pub shell: &'a Path,
    /// The limit for each command that might hang: setup, the check, signing, and anything that talks to a server.
    pub time_limit: Duration,
}
