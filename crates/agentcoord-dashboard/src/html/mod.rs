//! Renders the dashboard's HTML.
//!
//! `maud` escapes all text. On top of that, text from agents goes through `escape_line` or `escape_block`, which reveal
//! characters that are invisible or change the writing direction.

mod charts;
pub(crate) mod commits;
pub(crate) mod decisions;
pub(crate) mod feedback;
pub(crate) mod filters;
pub(crate) mod flow;
pub(crate) mod forms;
pub(crate) mod graph;
pub(crate) mod incidents;
pub(crate) mod layout;
pub(crate) mod lists;
pub(crate) mod locks;
pub(crate) mod log;
pub(crate) mod merge_queue;
pub(crate) mod needs;
pub(crate) mod output;
mod prose;
pub(crate) mod reply;
pub(crate) mod run;
pub(crate) mod service;
pub(crate) mod steps;
pub(crate) mod story;
pub(crate) mod stream;
mod style;
pub(crate) mod table;
pub(crate) mod tag_health;
pub(crate) mod tasks;
pub(crate) mod timeline;
pub(crate) mod transcript;
