//! Runs git as a subprocess, with typed results.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! It calls the user's own git, so that filters, LFS, signing and credentials behave as they do in the user's shell. To
//! keep the user's settings from changing a result, it sticks to plumbing commands, explicit options and NUL-separated
//! output, and treats paths as bytes. It needs git 2.34 or newer, or 2.38 for merges, and it never deletes git's lock files.
//!
//! Start with [`Checkout::discover`]. Every call blocks.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod checkout;
mod clean;
mod command;
mod commit;
mod diff;
mod error;
mod history;
mod id;
mod index;
mod location;
mod log;
mod memo;
mod merge;
mod notes;
mod operation;
mod partial;
mod path;
mod path_list;
mod ref_files;
mod refs;
mod scratch;
mod stash;
mod tree;
pub mod trial_merge;
mod untracked;

pub use checkout::{Checkout, Worktree, checkout_roots};
pub use command::{Git, GitCommand, Interrupt, split_nul};
pub use commit::{Commit, Revision};
pub use diff::Patch;
pub use error::{GitError, Result};
pub use history::{ChangeCounts, DatedCommit};
pub use id::{CommitId, ObjectId, TreeId};
pub use index::{StatusEntry, UnmergedFile};
pub use location::{common_dir_of, find_root, git_dir_of};
pub use log::{LogEntry, LogQuery, RecentCommit};
pub use merge::{Attributes, MERGE_SETTINGS, MergedTree};
pub use notes::NotesRef;
pub use operation::Operation;
pub use partial::TreeChanges;
pub use path::{RepoPath, raw_path};
pub use path_list::{list_in_batches, pathspec_file};
pub use refs::{branch_name, branch_ref, read_head};
pub use scratch::ScratchWorktree;
pub use tree::{Mode, TreeEntry};
