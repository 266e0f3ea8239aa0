//! Expands a word as a shell would: first variables, then braces, then globs.

mod braces;
mod env;
mod globs;
mod scope;

pub use self::env::ShellEnv;
pub(crate) use self::scope::Scope;

/// The most words that one word can expand to.
const MAX_WORDS: usize = 4_096;
