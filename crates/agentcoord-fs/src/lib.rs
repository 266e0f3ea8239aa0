//! AgentCoord on an embedded SQLite file, shared by all processes of one host. No server.
//!
//! The crate opens a transaction, runs the rules of `agentcoord-core` over rows, and commits. It decides nothing about
//! domain state, nor which engine a host uses. It stores that choice, and refuses a step when the choice does not name
//! this engine and the epoch of the call.
//!
//! Start with [`StateDir::open`], then [`Namespace::open`], then [`FsEngine::new`]. Everything else that belongs to a
//! namespace is opened from it too.
//!
//! From the top down; each place imports only places below it:
//!
//! - `purge`, and `relocation/`, which finds a disk of this machine for the state of a repository on NFS, 9p or FUSE;
//! - `failover/`: journals, replica, and the switch of the active engine;
//! - `engine`, `wakes` and `change_feed`, the three ports of core; `sessions` and `audit_checkpoint`;
//! - `namespace` and `state_dir`, the directories;
//! - `sqlite/`: transactions, rows and SQL;
//! - `ipc/`: file locks, notifications and liveness of processes;
//! - `open`, `file_owner`, `layout` and `error`: names of files, and how they are opened.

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
mod purge;
pub mod relocation;
pub mod sessions;
mod sqlite;
mod state_dir;
pub mod upgrade;
mod wakes;

pub use agentcoord_core::mode::{ModeEngine, ModeRow, ModeWord, Phase};

pub use audit_checkpoint::AuditCheckpoint;
pub use change_feed::FsFeed;
pub use engine::FsEngine;
pub use error::is_disk_full;
pub use failover::journal::{self, Journal};
pub use failover::mode::{Installed, ModeLock};
pub use failover::mode_watch::ModeWatch;
pub use failover::redis_health::RedisHealth;
pub use failover::replica::Replica;
pub use failover::seen_changes::SeenChanges;
pub use ipc::clock::SystemClock;
pub use ipc::process;
pub use namespace::Namespace;
pub use purge::{purge, purge_closed};
pub use sqlite::connection::Durability;
pub use sqlite::reads::Reader;
pub use state_dir::StateDir;
pub use wakes::FsWakes;
