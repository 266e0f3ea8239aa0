//! Commits an agent's files, and leaves everyone else's edits and staged changes as they are.

mod create;
mod git_command;
mod hook_changes;
mod hooked;
mod outcome;
mod request;

pub use self::create::create_commit;
pub use self::outcome::{GitExit, NewCommit, Outcome};
pub use self::request::CommitRequest;
