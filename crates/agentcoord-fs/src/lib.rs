//! AgentCoord's SQLite backend: an embedded database that all the processes on one host share, with no server.
//!
//! This crate opens a SQLite transaction, runs the rules from `agentcoord-core` on its rows, and commits. It makes no
//! decisions about domain state, or about which backend a host uses. It only stores that choice, and refuses a request
//! unless SQLite is the active backend in the call's epoch.
//!
//! Start with [`StateDir::open`], then [`Namespace::open`], then [`FsEngine::new`]. Everything else in a namespace is
//! opened from the [`Namespace`] too.
//!
//! The modules form layers, and each layer only imports from the ones below it:
//!
//! - `purge`, `upgrade`, and `relocation/`, which moves the state to a local disk if a repository is on NFS, 9p or FUSE;
//! - `failover/`: the journals, the replica, and switching the active backend;
//! - `engine`, `wakes` and `change_feed`, which implement core's three ports, plus `pages`, `sessions` and
//!   `audit_checkpoint`;
//! - `namespace` and `state_dir`: the directories;
//! - `sqlite/`: commits, rows and SQL;
//! - `ipc/`: file locks, notifications and process liveness;
//! - `open`, `file_owner`, `layout` and `error`: file names, and how files are opened.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod additional;
mod audit_checkpoint;
mod change_feed;
mod engine;
mod error;
mod failover;
pub mod file_owner;
mod ipc;
mod layout;
mod namespace;
pub mod notes;
pub mod open;
mod pages;
mod purge;
pub mod relocation;
pub mod sessions;
mod sqlite;
mod state_dir;
mod syncer;
pub mod upgrade;
mod wakes;

pub use agentcoord_core::mode::{ModeEngine, ModeRow, ModeWord, Phase};

pub use audit_checkpoint::AuditCheckpoint;
pub use change_feed::FsFeed;
pub use engine::FsEngine;
pub use error::is_disk_full;
pub use failover::journal::{self, Journal};
pub use failover::mode::{FailoverOutcome, ModeLock};
pub use failover::mode_watch::ModeWatch;
pub use failover::redis_health::RedisHealth;
pub use failover::replica::Replica;
pub use failover::seen_changes::SeenChanges;
pub use ipc::clock::SystemClock;
pub use ipc::process;
pub use namespace::Namespace;
#[doc(hidden)]
pub use pages::FsPages;
pub use purge::{purge, purge_closed};
pub use sqlite::connection::Durability;
pub use sqlite::reads::Reader;
pub use state_dir::StateDir;
#[doc(hidden)]
pub use syncer::Syncer;
pub use wakes::FsWakes;
