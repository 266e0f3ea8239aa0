//! Renders the dashboard's HTML.
//!
//! `maud` escapes all text. On top of that, text from agents goes through `escape_line` or `escape_block`, which reveal
//! characters that are invisible or change the writing direction.

mod charts;
pub(super) mod commits;
pub(super) mod decisions;
pub(super) mod feedback;
pub(super) mod flow;
pub(super) mod forms;
pub(super) mod graph;
pub(super) mod incidents;
pub(super) mod layout;
pub(super) mod lists;
pub(super) mod locks;
pub(super) mod log;
pub(super) mod merge_queue;
pub(super) mod needs;
pub(super) mod output;
mod prose;
pub(super) mod run;
pub(super) mod service;
pub(super) mod steps;
pub(super) mod story;
pub(super) mod stream;
mod style;
pub(super) mod table;
pub(super) mod tag_health;
pub(super) mod tasks;
pub(super) mod timeline;
pub(super) mod transcript;
