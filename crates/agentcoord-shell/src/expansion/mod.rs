//! Expands a word as a shell would: first braces, then variables, then globs.

mod braces;
mod budget;
mod env;
mod globs;
mod listings;
mod scope;
mod variables;

pub(crate) use self::budget::Budget;
pub use self::env::ShellEnv;
pub(crate) use self::scope::Scope;
