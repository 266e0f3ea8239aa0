//! Writes and reads tasks' streams, whose [pages](super::stream_pages) are kept outside the rules and the event log.

mod reader;
mod storage;
mod writer;

pub use reader::StreamReader;
pub(crate) use writer::StreamWriter;
