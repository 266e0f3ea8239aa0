//! Records who changed which file. Unlike a lock, that record lasts until the change is committed or undone.
//!
//! Hooks note each file's [`state`] in a checkout's [`journal`], before and after a tool changes it. That gives the file
//! a [`history`] of steps. Where one tool found something other than what the last one left, the step has no author: a
//! person made it, or a command that we couldn't predict. The steps since the file last matched `HEAD` are uncommitted,
//! so nobody has to report a commit or an undo.

mod discarding;
mod history;
mod journal;
mod scripts;
mod state;
mod tool_call;

pub use self::history::Author;
pub(crate) use self::history::{History, Removal, Staging, Step};
pub use self::journal::Journal;
pub(crate) use self::state::FileState;
pub use self::tool_call::{Ending, ToolCall};
