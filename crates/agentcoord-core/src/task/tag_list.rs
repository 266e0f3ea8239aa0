//! How each tag's list of tasks is stored, whatever state they're in.
//!
//! The index can't hold it, because releases have to derive the same entries. A record for each task would make every
//! task dearer, so tasks that were created at about the same time share a *page*. That's a [`KeyRecord`] whose `key` has
//! their short IDs between commas.
//!
//! An earlier release doesn't update the lists. So they may have tasks that no longer belong there, and may lack those
//! from before [`State::upgrade_seq`](crate::record::State::upgrade_seq). A group's tag has no list, because the group
//! has its own.

use crate::key_table::KeyKind;
use crate::request::KeyRecord;
use crate::table::Range;

/// How many sequence numbers a page covers.
pub(crate) const TAG_PAGE_SEQS: u64 = 32;

/// Without the length, the folder for `chat` would contain the one for `chat/42`.
fn folder(tag: &str) -> String {
    format!("{}:{tag}", tag.len())
}

/// Returns the key of the page for a task that was created with this sequence number.
pub(crate) fn page_key(tag: &str, seq: u64) -> String {
    KeyKind::TagPage.key(format_args!("{}/{}", folder(tag), seq / TAG_PAGE_SEQS))
}

/// Returns the index entries of all of a tag's pages.
pub(crate) fn pages_of(tag: &str) -> Range {
    KeyKind::TagPage.entries_under(folder(tag))
}

pub(crate) fn parse_tasks(page: &KeyRecord) -> impl Iterator<Item = &str> {
    page.key.split(',').filter(|key| !key.is_empty())
}
