//! Parses a command line into commands and words. Both dialects produce the same kind of tree.

mod dialect;
mod powershell;
mod sh;
mod tree;
pub(crate) mod word;

pub use self::dialect::Dialect;
pub(crate) use self::dialect::MAX_SCRIPT_DEPTH;
pub(crate) use self::tree::{Command, Function, Input, Node};
