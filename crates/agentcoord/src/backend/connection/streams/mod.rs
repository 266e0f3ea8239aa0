//! Tasks' streams: what their steps emit, kept in pages outside the rules and the event log.
//!
//! Pages can be lost, when they expire or when another backend takes over. So each one names the page before it, and the
//! task's call log records that it has a stream. A reader can then always tell that something is missing.

mod buffer;
mod chunk;
mod page;
mod position;
mod reader;
mod storage;
mod writer;

pub use chunk::{Chunk, ChunkKind};
pub use reader::StreamReader;
pub(super) use writer::Outbox;
pub(crate) use writer::StreamWriter;
