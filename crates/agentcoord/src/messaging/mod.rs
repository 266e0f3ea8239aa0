//! The message board, and streams of messages and events.

mod board;
pub(crate) mod events;
pub(crate) mod updates;

pub use self::board::{ReplyBuilder, ThreadBuilder};
pub use self::events::{EventStream, StreamItem};
pub use self::updates::Updates;
