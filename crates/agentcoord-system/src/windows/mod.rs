//! Windows.

mod calls;
pub(crate) mod files;
pub(crate) mod fork;
pub(crate) mod groups;
pub mod locks;
pub mod machine;
pub(crate) mod processes;
pub mod programs;
pub(crate) mod signals;
pub mod sqlite;
pub(crate) mod terminal;
pub(crate) mod watch;
