//! Predicts which files a shell command or patch will write, and whether it's a heavy build.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! - [`effects`] predicts what a command line will change;
//! - [`find_heavy_command`] finds a build or test run in it;
//! - [`patched_files`] lists the files that a patch changes.
//!
//! This isn't a shell, and it never runs the command. It follows directory changes, variables, `for` loops, globs and
//! braces, and it may read files and query git to do so. It accepts any input, and its work is bounded. Whenever it
//! can't work out what a known program writes, it reports a [`Doubt`]. Programs that aren't in its tables are skipped:
//! the hook catches their changes by scanning after the command.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod builtins;
mod effects;
mod expansion;
mod heavy;
mod input;
mod interpreter;
mod patch;
mod programs;
mod summary;
mod syntax;

pub use self::effects::{
    Discard, Doubt, Effects, Extent, HistoryRewrite, Loss, MovedChanges, RepoCommand, StashEntries, StashUse,
    TreeWideCommand,
};
pub use self::expansion::ShellEnv;
pub use self::heavy::find_heavy_command;
pub use self::interpreter::effects;
pub use self::patch::{APPLY_PATCH_HEADER, files_destroyed_by, patched_files};
pub use self::syntax::Dialect;
