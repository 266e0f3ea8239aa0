//! How a backend stores what a task's steps emit: as a list of pages, outside the rules and the event log.
//!
//! A backend only appends, reads and deletes pages. What's in them is up to the library.

use serde::{Deserialize, Serialize};

use crate::engine::Channel;

/// A page's place in its task's stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PageId {
    /// The token of the claim that wrote it.
    pub token: u64,
    /// Counts that claim's pages, from 1.
    pub number: u64,
}

/// An encoded page.
#[derive(Clone, Debug)]
pub struct StoredPage {
    /// Its place.
    pub id: PageId,
    /// Its contents.
    pub bytes: Vec<u8>,
}

/// A page to append. A backend ignores it if its claim is over, or if it has been stored already.
#[derive(Clone, Debug)]
pub struct NewPage {
    /// The task's short ID.
    pub task: String,
    /// The page.
    pub page: StoredPage,
    /// Whether it has any values. Without those, even a full server accepts it.
    pub has_values: bool,
}

/// Which of a stream's pages to read.
#[derive(Clone, Copy, Debug)]
pub enum PageRange {
    /// Up to this many, starting with this one or the next that exists.
    From(PageId, usize),
    /// Only the last one.
    Last,
}

/// Returns the channel on which Redis announces a task's new pages.
#[must_use]
pub fn channel(task: &str) -> Channel {
    // No thread's key has a slash, so the two can't be confused.
    Channel::Thread(format!("stream/{task}"))
}
