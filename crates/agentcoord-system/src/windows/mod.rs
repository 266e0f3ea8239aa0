//! Windows.

mod calls;
pub mod files;
pub(crate) mod fork;
pub(crate) mod groups;
pub mod locks;
pub mod machine;
pub(crate) mod processes;
pub mod programs;
pub mod signals;
pub mod sqlite;
pub mod terminal;
pub(crate) mod watch;
