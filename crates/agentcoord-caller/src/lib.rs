//! Works out which agent, person or lock owner a command or hook acts for.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! Everything starts from an [`Invocation`], which stands for one run of a command or hook:
//!
//! - [`Invocation::caller`] finds the calling agent, and registers it if needed;
//! - [`Invocation::lock_owner`] finds the owner of the locks that it takes;
//! - [`Invocation::principal`] finds the agent, or else the person at the terminal;
//! - [`Invocation::prepare_child_session`] prepares a session that ends with the command.
//!
//! Whatever the caller should hear about along the way goes to a [`Reporter`] as a [`Notice`].

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod agent;
mod ancestry;
mod backend_status;
mod child_session;
mod conversation;
mod error;
mod human_only;
mod identity_cache;
mod invocation;
mod lock_owner;
mod mail;
mod mcp_client;
mod notice;
mod principal;
mod refusal;
mod registration;
mod sandbox;
mod script_locks;
mod task_progress;
mod team_worktree;
mod under_lock;
pub mod variables;

pub use self::agent::IfUnknown;
pub use self::ancestry::{CodingAgent, find_command_parent, nearest_coding_agent, session_id_from_process};
pub use self::backend_status::BackendStatus;
pub use self::child_session::{ChildSession, lock_variables, session_variables, workspace_variables};
pub use self::conversation::Conversation;
pub use self::error::{CallerError, EndedSession};
pub use self::human_only::{is_agent, is_started_by, require_person};
pub use self::invocation::Invocation;
pub use self::lock_owner::{LockOwner, is_in_owner_chain};
pub use self::mcp_client::{McpAgent, McpClient};
pub use self::notice::{Notice, NoticeLog, Reporter, describe_fallback};
pub use self::principal::{Requester, login_name, person_name, shell_principal};
pub use self::refusal::{merge_conflicts, refusal_from_conflicts, refusal_from_locks};
pub use self::registration::{Caller, SUBAGENT_ROLE};
pub use self::script_locks::{Clearance, Reservation, ScriptLocks};
pub use self::team_worktree::{is_team_worktree, mark_team_worktree, unmark_team_worktree};
pub use self::under_lock::UnderLock;
