//! What AgentCoord asks of the operating system, in one form for Linux, macOS and Windows.
//!
//! Each system has the same modules with the same items, so no other crate has a condition for a system:
//!
//! - [`files`]: how files are opened and told apart, and [`locks`] on them;
//! - [`watch`]: notifications about writes to a file;
//! - [`machine`]: clocks, ids and the user;
//! - [`programs`]: how they are named and found, and how to [`quote`] their arguments;
//! - [`processes`]: which ones live, and [`signals`] that end them;
//! - [`terminal`]: what a terminal or a pipe tells about its reader.
//!
//! `unix/` is for Linux and macOS. Where these two differ, it has a file for each. What Windows does in another way is
//! in `docs/guides/windows.md`.

#[cfg(unix)]
#[path = "unix/mod.rs"]
mod system;
#[cfg(windows)]
#[path = "windows/mod.rs"]
mod system;

pub mod processes;
pub mod quote;
pub mod watch;

pub use system::{files, locks, machine, programs, signals, terminal};
