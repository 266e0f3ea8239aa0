//! The operating system services that AgentCoord needs, behind one interface for Linux, macOS and Windows.
//!
//! Every platform has the same modules with the same items, so no other crate needs platform-specific code:
//!
//! - [`files`]: opening and identifying files, and taking [`locks`] on them;
//! - [`sqlite`]: locks for SQLite that the rest of the program can't release by accident;
//! - [`fork`]: global state that a forked child doesn't inherit;
//! - [`heap`]: tuning the memory allocator;
//! - [`polling`]: keeping a future going while its caller is busy;
//! - [`watch`]: notifications about writes to a file;
//! - [`machine`]: clocks, IDs and the current user;
//! - [`programs`]: naming and finding programs, and how to [`quote`] their arguments;
//! - [`processes`]: which processes are running, and the [`signals`] that stop them;
//! - [`supervisor`]: running commands that mustn't outlive this process;
//! - [`terminal`]: reading keys, and detecting a closed pipe.
//!
//! `unix/` covers Linux and macOS, with a separate file for each where they differ. The differences on Windows are
//! described in `docs/getting-started/installation.md`.

#[cfg(unix)]
#[path = "unix/mod.rs"]
mod system;
#[cfg(windows)]
#[path = "windows/mod.rs"]
mod system;

pub mod files;
pub mod fork;
pub mod heap;
pub mod polling;
pub mod processes;
pub mod quote;
pub mod signals;
pub mod spawn;
pub mod supervisor;
pub mod terminal;
pub mod watch;

pub use system::{locks, machine, programs, sqlite};
