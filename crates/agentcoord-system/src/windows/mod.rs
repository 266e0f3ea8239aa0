//! Windows.

mod calls;
pub mod files;
pub mod locks;
pub mod machine;
pub(crate) mod processes;
pub mod programs;
pub mod signals;
pub mod terminal;
pub(crate) mod watch;
