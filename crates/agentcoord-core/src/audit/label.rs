//! Audit entry labels: a few digits, stored next to each hash, that summarize the fields that searches filter on. They
//! let a search read only the entries that might match.
//!
//! The first 12 digits are the entry's own timestamp to the minute, such as `202601311200` for `2026-01-31T12:00:00Z`.
//! Next come the first 4 digits of the SHA-256 of the author's name (the part of `agent` after the last colon), then
//! the same for `decision_type`. A timestamp in any other format is treated as later than all others, so that no search
//! misses the entry.
//!
//! The index also summarizes the labels in each full run of seals, so that a search can skip whole runs.

use serde::Deserialize;
use sha2::{Digest, Sha256};

use crate::op::hex;

/// The length of a label in hex digits.
pub const LABEL_DIGITS: usize = 20;
/// The placeholder for a timestamp in an unrecognized format.
const UNKNOWN_TIME: &str = "ffffffffffff";

/// The fields of an entry that its label summarizes.
#[derive(Default, Deserialize)]
#[serde(default)]
struct SearchFields {
    time: String,
    agent: String,
    decision_type: String,
}

/// Computes an entry's label from the bytes that were appended.
#[must_use]
pub fn for_entry(entry: &str) -> String {
    // An entry that can't be parsed still needs a label.
    let fields: SearchFields = serde_json::from_str(entry).unwrap_or_default();
    let time = minute_digits(&fields.time).unwrap_or_else(|| UNKNOWN_TIME.to_owned());

    time + &hash_author(&fields.agent) + &short_hash(&fields.decision_type)
}

/// A search filter. The default matches every entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sought {
    /// The earliest time, as a label would have it. This is empty if there's no limit, which sorts before every time.
    since: String,
    /// The short hash of the author's name.
    author: Option<String>,
    /// The short hash of the decision type.
    kind: Option<String>,
}

impl Sought {
    /// Creates a filter by start time (such as `2026-01-31T12:00:00Z`), author and type. The author's `agent:` or
    /// `human:` prefix is optional.
    #[must_use]
    pub fn new(since: Option<&str>, author: Option<&str>, kind: Option<&str>) -> Self {
        Self {
            since: since.and_then(minute_digits).unwrap_or_default(),
            author: author.map(hash_author),
            kind: kind.map(short_hash),
        }
    }

    /// Returns whether an entry with this label might match. The caller has to check the entry itself to be sure.
    #[must_use]
    pub fn may_be(&self, label: &str) -> bool {
        // A label's parts are also the summary of a run that has only that entry.
        self.may_match_run(split_label(label))
    }

    /// Creates a filter for entries with this label.
    pub(crate) fn from_label(label: &str) -> Self {
        let [since, author, kind] = split_label(label).map(str::to_owned);
        Self {
            since,
            author: Some(author),
            kind: Some(kind),
        }
    }

    /// Returns whether a run with this [summary](summarize) might contain a match.
    pub(crate) fn may_match_run(&self, [latest, authors, kinds]: [&str; 3]) -> bool {
        // Times have a fixed number of digits, so they can be compared as text.
        let is_recent_enough = latest >= self.since.as_str();
        let has_author = self.author.as_ref().is_none_or(|author| authors.contains(author));
        let has_kind = self.kind.as_ref().is_none_or(|kind| kinds.contains(kind));

        is_recent_enough && has_author && has_kind
    }
}

/// Summarizes labels as their latest time, distinct authors and distinct types. The two lists are space-separated, as
/// in `["202601311200", "1a2b 3c4d", "5e6f"]`.
pub(super) fn summarize(labels: &str) -> [String; 3] {
    let mut latest = "";
    let mut authors = Vec::new();
    let mut kinds = Vec::new();

    for at in (0..labels.len()).step_by(LABEL_DIGITS) {
        let [time, author, kind] = split_label(labels.get(at..).unwrap_or_default());
        latest = latest.max(time);
        if !authors.contains(&author) {
            authors.push(author);
        }
        if !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }

    [latest.to_owned(), authors.join(" "), kinds.join(" ")]
}

/// Splits the label at the start of the text into its time, author and type. If the stored label is damaged, the parts
/// that are cut off come back empty.
fn split_label(label: &str) -> [&str; 3] {
    [0..12, 12..16, 16..LABEL_DIGITS].map(|part| label.get(part).unwrap_or_default())
}

/// Returns a timestamp's digits down to the minute, or `None` if its format isn't recognized.
fn minute_digits(time: &str) -> Option<String> {
    // Each `0` stands for any digit. The seconds come next, and don't matter.
    const PATTERN: &str = "0000-00-00T00:00:";

    let matches_pattern = time.chars().zip(PATTERN.chars()).all(|(c, expected)| match expected {
        '0' => c.is_ascii_digit(),
        _ => c == expected,
    });
    let has_utc_suffix = time.len() > PATTERN.len() && time.ends_with('Z');
    if !matches_pattern || !has_utc_suffix {
        return None;
    }

    Some(
        time.chars()
            .filter(char::is_ascii_digit)
            .take(UNKNOWN_TIME.len())
            .collect(),
    )
}

fn hash_author(author: &str) -> String {
    short_hash(author.rsplit(':').next().unwrap_or_default())
}

/// Returns the first 4 hex digits of the text's SHA-256.
fn short_hash(text: &str) -> String {
    hex(&Sha256::digest(text)[..2])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::sha256;

    fn label(time: &str) -> String {
        for_entry(&serde_json::json!({"time": time, "agent": "agent:amber", "decision_type": "design"}).to_string())
    }

    #[test]
    fn label_follows_the_documented_format() {
        let hashes = ["amber", "design"]
            .map(|word| sha256(word.as_bytes())[..4].to_owned())
            .concat();
        assert_eq!(label("2026-01-31T12:00:59.5Z"), format!("202601311200{hashes}"));

        for other in [
            "",
            "yesterday",
            "2026-01-31T12:00:59+02:00",
            "+002026-01-31T12:00:59Z",
            "2026-01-31T12:00Z",
        ] {
            assert_eq!(label(other), format!("ffffffffffff{hashes}"), "{other:?}");
        }

        assert_eq!(for_entry("no entry").len(), LABEL_DIGITS);
    }

    #[test]
    fn filter_rejects_a_label_that_differs_in_any_part() {
        let may_be = |since, author, kind| Sought::new(since, author, kind).may_be(&label("2026-01-31T12:00:59Z"));

        assert!(may_be(None, None, None));
        assert!(may_be(Some("2026-01-31T12:00:30Z"), Some("amber"), Some("design")));
        assert!(may_be(Some("yesterday"), Some("agent:amber"), None));

        assert!(!may_be(Some("2026-01-31T12:01:00Z"), None, None));
        assert!(!may_be(None, Some("heron"), None));
        assert!(!may_be(None, None, Some("amber")));
    }
}
