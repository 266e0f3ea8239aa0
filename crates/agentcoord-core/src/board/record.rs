//! Stored records for the board.

use super::{ThreadPriority, ThreadStatus};
use crate::ids::Id;
use crate::table::{Counts, Entry, Record, Table, index, record};
use crate::time::WallMs;

record! {
    /// A thread. Its messages are numbered from 1 to `count`.
    ThreadRecord {
        /// Its ID.
        id: Id,
        /// Its position among all threads.
        seq: u64,
        /// A one-line title.
        title: String,
        /// Its status.
        status: ThreadStatus,
        /// How urgent it is.
        priority: ThreadPriority,
        /// Its tags.
        tags: Vec<String>,
        /// The agent or person that opened it.
        posted_by: String,
        /// When it was opened.
        posted_at: WallMs,
        /// How many messages it has.
        count: u64;
        /// A path or task that it is about.
        link: String,
        /// When it was resolved.
        resolved_at: WallMs,
        /// The addresses of its participants.
        audience: Vec<String>
    }
}

impl Record for ThreadRecord {
    const TABLE: Table = Table::Thread;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::id(Table::Thread, key));

        let status = self.status.word();
        let urgency = self.priority as u64;
        // Count down from a very large number, so that newer threads sort first in the index.
        let newest = (1 << 50) - self.seq;
        out.push(index::thread(status, urgency, newest, key));

        if self.status == ThreadStatus::Resolved
            && let Some(at) = self.resolved_at
        {
            out.push(index::finished(Table::Thread, at, key));
        }

        for (at, tag) in self.tags.iter().enumerate() {
            // Tags can repeat. A transaction only writes an entry whose net count is 1, so a duplicate would keep it
            // out of the index.
            if !self.tags[..at].contains(tag) {
                out.push(index::tagged(tag, status, urgency, newest, key));
            }
        }
    }

    fn count(&self, counts: &mut Counts, sign: i64) {
        if self.status == ThreadStatus::Resolved {
            counts.resolved += sign;
        } else {
            counts.threads += sign;
        }
    }
}

record! {
    /// A message. Its text is in the blob `message/<id>/text`. `seq` is its position on the whole board, and `to` lists
    /// the addresses that received it.
    MessageRecord { id: Id, author: String, posted_at: WallMs; seq: u64, to: Vec<String> }
}

impl MessageRecord {
    /// Returns the key of a thread's message. Message numbers start at 1.
    #[must_use]
    pub fn key(thread: &str, number: u64) -> String {
        format!("{thread}/{number}")
    }
}

impl Record for MessageRecord {
    const TABLE: Table = Table::Message;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        for address in self.to.iter().flatten() {
            out.push(index::inbox(address, self.seq.unwrap_or(0), &self.author, key));
        }
    }
}

record! {
    /// An inbox's read marker: the position of the last message that was delivered.
    InboxRecord { read: u64; }
}

impl Record for InboxRecord {
    const TABLE: Table = Table::Inbox;

    fn entries(&self, _key: &str, _out: &mut Vec<Entry>) {}
}
