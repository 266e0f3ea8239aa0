//! Connects to the workspace's active backend, which is SQLite or Redis.

// From the top down: `connection` sends requests to the backend that `engine` has opened. `failover` keeps each backend
// ready to take over from the other, `mode` makes the switch, and `host` knows this machine's files and its Redis server.
pub(crate) mod config;
pub(crate) mod connection;
pub(crate) mod engine;
mod erase;
pub(crate) mod failover;
pub(crate) mod host;
pub(crate) mod mode;
#[doc(hidden)]
pub mod outage;
#[doc(hidden)]
pub mod state_file;
mod trim;

pub use self::config::{BackendChoice, Config, Durability};
pub use self::connection::Connection;
pub use self::engine::ProcessLifetime;
