//! Writes and reads tasks' streams, whose [pages](super::stream_pages) are kept outside the rules and the event log.
//! There are so many writes that they would replace the whole log within minutes. A backend only checks a page's claim.

mod reader;
mod storage;
mod writer;

pub use reader::StreamReader;
pub(crate) use writer::StreamWriter;
