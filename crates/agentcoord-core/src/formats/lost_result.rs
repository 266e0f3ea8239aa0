//! What a completed task stores in place of a result that's too large.
//!
//! Earlier releases stored as much of the result as fits in a 1 MiB string, followed by a marker. The previous release
//! only recognizes a lost result by that length and that ending, so today's placeholder has both.

use crate::limits;

const MARKER: &str = " [truncated]";
/// How far short of the limit an earlier release may have stopped. That's the longest escape, as in `\u001b`.
const MAX_SHORTFALL: usize = 6;

/// Returns the JSON to store instead of the result.
#[must_use]
pub fn build_placeholder() -> String {
    let padding = " ".repeat(limits::BLOB_BYTES - MARKER.len() - 2);
    format!("\"{padding}{MARKER}\"")
}

/// Returns whether a stored result only stands in for the real one, whichever release stored it.
#[must_use]
pub fn is_placeholder(json: &str) -> bool {
    let lengths = limits::BLOB_BYTES - MAX_SHORTFALL..=limits::BLOB_BYTES;
    lengths.contains(&json.len()) && json.trim_end_matches('"').ends_with(MARKER)
}
