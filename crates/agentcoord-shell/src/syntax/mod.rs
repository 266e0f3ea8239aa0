//! Splits a command line into commands and words. Both dialects produce the same tokens.

mod dialect;
mod powershell;
mod sh;
mod token;
pub(crate) mod word;

pub use self::dialect::Dialect;
pub(crate) use self::dialect::MAX_SCRIPT_DEPTH;
pub(crate) use self::token::{Command, Token};
