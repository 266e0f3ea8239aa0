//! The edit guard, which keeps agents from overwriting each other's work.
//!
//! Each guard is a function or a type that borrows what it needs. The order is up to [`dispatch`](crate::dispatch).
//!
//! Before a tool runs:
//!
//! - [`left_behind`] takes the agent's locks along when the settings select another workspace;
//! - [`tree_wide`] refuses commands such as `git reset --hard` while others are editing the checkout, and warns about
//!   commands whose effects are in doubt;
//! - [`discarding`] refuses git commands that would erase a running agent's uncommitted changes, even without a lock;
//! - [`git_ownership`] refuses commands that would take over a running agent's stash entry, commit or rebase;
//! - [`lock_check`] puts our git hook back before a `git commit`, or refuses the command if it can't;
//! - [`locking`] locks the files that the tool will change, or refuses it if another agent holds one;
//! - [`overlaps`] notices when a file is also being changed in another checkout.
//!
//! After it has run:
//!
//! - [`renewal`] keeps the agent's locks alive;
//! - [`command_changes`] catches what a shell command changed that we couldn't predict;
//! - [`foreign_changes`] warns the agent when something else has changed a file that it holds;
//! - [`trial_merge`] finds out whether overlapping [`open_changes`] really conflict;
//! - [`committed`] releases the locks on files that have been committed, unless they're in a [`pending_commit`];
//! - [`refused_files`] announces that a file it was refused is now free, and [`awaited_files`] tells its holder.
//!
//! [`running_commands`] tracks shell commands from one event to the other, and [`authorship`] records what tools change.
//! [`saving`] takes a snapshot at both events. When a subagent finishes, [`inheritance`] passes its locks on.
//! [`held_files`] stands in for locks that are out of reach.

pub(crate) mod authorship;
pub(crate) mod awaited_files;
pub(crate) mod command_changes;
pub(crate) mod committed;
pub(crate) mod discarding;
pub(crate) mod foreign_changes;
pub(crate) mod git_ownership;
pub(crate) mod held_files;
pub(crate) mod inheritance;
pub(crate) mod left_behind;
pub(crate) mod lock_check;
pub(crate) mod locking;
mod objection;
mod open_changes;
mod overlaps;
pub(crate) mod pending_commit;
mod purpose;
pub(crate) mod refused_files;
pub(crate) mod renewal;
pub(crate) mod running_commands;
pub(crate) mod saving;
pub(crate) mod tree_wide;
pub(crate) mod trial_merge;

pub(crate) use self::objection::Rejection;
