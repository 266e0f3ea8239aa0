//! Linux and macOS.

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
compile_error!("AgentCoord supports Linux, macOS and Windows; another Unix needs its own machine_*.rs");

pub(crate) mod files;
pub(crate) mod fork;
pub(crate) mod groups;
mod guards;
pub mod locks;
pub mod machine;
pub(crate) mod processes;
pub mod programs;
pub(crate) mod signals;
pub mod sqlite;
pub(crate) mod terminal;
pub(crate) mod watch;
