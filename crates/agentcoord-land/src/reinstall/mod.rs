//! Tells whoever works in a checkout to reinstall its dependencies, once a landing that changed them has reached it.
//!
//! A landing works out what [`installs`] its changes call for, and leaves them [`pending`] in every checkout that
//! doesn't have those changes yet. When a checkout's `HEAD` comes to include the landing, commands and hooks that run
//! there pass on a [`notice`].

mod installs;
mod notice;
mod pending;

pub use notice::ReinstallNotice;
pub(crate) use pending::record_dependency_changes;
pub use pending::{Reader, announce_reinstall};
