//! Resolves settings for the CLI, the hooks, and Rust and Python sessions.
//!
//! The first source that sets a value wins: an explicit argument, the environment, the repository's file, the user's
//! file, and then the default.
//!
//! A repository's file is untrusted input until a person has approved it. [`Settings::connection_config`] is the only
//! way to get from settings to a backend, and it fails while that approval is missing.

mod adopted_redis;
mod commands;
mod error;
mod file;
pub mod keys;
mod kind;
mod resolved;
mod setting;
mod sources;
mod temporary_state;
#[cfg(test)]
pub(crate) mod testing;
mod trust;

pub use self::adopted_redis::{AdoptedRedis, Channel, GENERIC_REDIS_VARIABLE};
pub use self::commands::CommittedSettings;
pub use self::error::{NotApproved, SettingsError, TRUST_VARIABLE};
pub use self::file::{REPOSITORY_FILE, UnknownKey, user_file_path};
pub use self::keys::{Key, Scope};
pub use self::kind::Kind;
pub use self::resolved::{HookMode, Settings};
pub use self::setting::{Origin, Setting};
pub use self::sources::Overrides;
pub use self::trust::{KeyFile, Trust, approve_shown_commands};
