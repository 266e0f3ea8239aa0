//! Where a workspace is stored, in SQLite or Redis, and how to read it.
//!
//! Give a session a [`redis_url`](crate::session::SessionBuilder::redis_url) to use Redis. [`BackendChoice`] says when
//! SQLite takes over during an outage, which by default is only if the server is on this machine.
//!
//! Listings and searches go through the [`Store`], and people's votes through the session's [`Connection`].

// From the top down: `connection` sends requests to the backend that `engine` has opened. `failover` chooses that
// backend and keeps the other ready to take over, and `host` knows this machine's files and its Redis server.
pub(crate) mod audit_entry;
pub(crate) mod config;
pub(crate) mod connection;
pub(crate) mod engine;
#[cfg(feature = "internal")]
mod erase;
pub(crate) mod failover;
pub(crate) mod host;
#[doc(hidden)]
pub mod outage;
#[doc(hidden)]
pub mod state_file;
mod trim;

#[doc(hidden)]
pub use self::config::Config;
pub use self::config::{BackendChoice, Durability};
pub use self::connection::Connection;
#[doc(hidden)]
pub use self::engine::ProcessLifetime;

#[doc(inline)]
#[rustfmt::skip]
pub use agentcoord_core::{
    engine::EngineKind,
    ids::{Csn, Id, IdPrefix},
    page::Page,
    store::Store,
    table::{Counts, Keyed},
};
