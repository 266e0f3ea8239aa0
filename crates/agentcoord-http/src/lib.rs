//! What the dashboard and the MCP server have in common: a loop that [`serve`]s connections, and the [`BearerToken`] that
//! clients send.
//!
//! This crate is internal. Its API may change in any release.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod activity;
mod server;
mod token;

pub use self::activity::RequestBody;
pub use self::server::serve;
pub use self::token::{BearerToken, TokenTooShort, secrets_match};
