//! The message board, and streams of messages and events.
//!
//! Start a thread with [`post_thread`](crate::CoordinationClient::post_thread), and receive the messages that are
//! addressed to you with [`mailbox`](crate::CoordinationClient::mailbox). To list and search threads, use the
//! [`Board`]. An [`EventStream`] follows everything that happens in the workspace.

mod board;
mod events;
pub(crate) mod updates;

pub use self::board::{ReplyBuilder, ThreadBuilder};
pub use self::updates::Updates;
pub use crate::backend::connection::{EventStream, StreamItem};

#[doc(inline)]
#[rustfmt::skip]
pub use agentcoord_core::{
    board::{Board, Inbox, Mail, Message, Search, Thread, ThreadFilter, ThreadPriority, ThreadStatus},
    board::{Hit, ThreadRecord},
    record::Event,
};
