//! Sets up a repository for coding agents: their hooks, MCP server and allow rules, a git hook, and the project's check.
//!
//! [`plan_install`] and [`plan_removal`] only read files, and return a [`Plan`]. Previewing it is a dry run, and applying
//! it writes the files. A file that can't be changed is reported as [`Skipped`], and doesn't stop the others.
//!
//! Afterwards, [`find_gaps`] reports whatever keeps the hooks from protecting the repository, and [`probe`] runs them
//! to see whether they work.

mod detect;
mod edit;
mod error;
mod file_change;
mod formats;
mod gaps;
mod git_hook;
mod plan;
mod planner;
pub mod probe;
mod project_commands;
mod waking;
mod worktree_base;

pub use self::detect::detect_coding_agents;
pub use self::edit::is_our_git_hook;
pub use self::error::ConfigError;
pub use self::file_change::{ChangeKind, Consumer, Edited, FileChange, Skipped};
pub(crate) use self::gaps::lacks_lock_check;
pub use self::gaps::{Gap, Protection, find_gaps, has_any_hooks};
pub use self::plan::{Plan, Report};
pub(crate) use self::planner::restore_git_hooks;
pub use self::planner::{plan_install, plan_removal, plan_repair};
pub use self::project_commands::{ProjectCommand, find_configured, propose_commands};
pub use self::waking::turn_on_waking;
