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
const LAST: &str = "ffffffffffff";

/// Computes an entry's label from the bytes that were appended.
#[must_use]
pub fn of(entry: &str) -> String {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Compared {
        time: String,
        agent: String,
        decision_type: String,
    }
    let Compared {
        time,
        agent,
        decision_type,
    } = serde_json::from_str(entry).unwrap_or_default();
    minute(&time).unwrap_or(LAST.to_owned()) + &name(&agent) + &word(&decision_type)
}

/// A search filter. The default matches every entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sought {
    since: String,
    author: Option<String>,
    kind: Option<String>,
}

impl Sought {
    /// Creates a filter by start time (such as `2026-01-31T12:00:00Z`), author and type. The author's `agent:` or
    /// `human:` prefix is optional.
    #[must_use]
    pub fn new(since: Option<&str>, author: Option<&str>, kind: Option<&str>) -> Self {
        Self {
            since: since.and_then(minute).unwrap_or_default(),
            author: author.map(name),
            kind: kind.map(word),
        }
    }

    /// Returns whether an entry with this label might match. The caller has to check the entry itself to be sure.
    #[must_use]
    pub fn may_be(&self, label: &str) -> bool {
        self.may_be_in(parts(label))
    }

    /// Creates a filter for entries with this label.
    pub(crate) fn like(label: &str) -> Self {
        let [since, author, kind] = parts(label).map(str::to_owned);
        Self {
            since,
            author: Some(author),
            kind: Some(kind),
        }
    }

    /// Returns whether a run with this [`summary`] might contain a match.
    pub(crate) fn may_be_in(&self, [latest, authors, kinds]: [&str; 3]) -> bool {
        latest >= self.since.as_str()
            && self.author.as_ref().is_none_or(|author| authors.contains(author))
            && self.kind.as_ref().is_none_or(|kind| kinds.contains(kind))
    }
}

/// Summarizes labels as their latest time, distinct authors and distinct types. The two lists are space-separated.
pub(super) fn summary(labels: &str) -> [String; 3] {
    let (mut latest, mut authors, mut kinds) = ("", Vec::new(), Vec::new());
    for at in (0..labels.len()).step_by(LABEL_DIGITS) {
        let [time, author, kind] = parts(labels.get(at..).unwrap_or_default());
        latest = latest.max(time);
        for (seen, part) in [(&mut authors, author), (&mut kinds, kind)] {
            if !seen.contains(&part) {
                seen.push(part);
            }
        }
    }
    [latest.to_owned(), authors.join(" "), kinds.join(" ")]
}

fn parts(label: &str) -> [&str; 3] {
    [0..12, 12..16, 16..LABEL_DIGITS].map(|part| label.get(part).unwrap_or_default())
}

/// Returns a timestamp's digits down to the minute, or `None` if its format isn't recognized.
fn minute(time: &str) -> Option<String> {
    let form = "0000-00-00T00:00:";
    let has_form = |(digit, form): (char, char)| {
        if form == '0' {
            digit.is_ascii_digit()
        } else {
            digit == form
        }
    };
    let is_known = time.len() > form.len() && time.ends_with('Z') && time.chars().zip(form.chars()).all(has_form);
    is_known.then(|| time.chars().filter(char::is_ascii_digit).take(LAST.len()).collect())
}

fn name(author: &str) -> String {
    word(author.rsplit(':').next().unwrap_or_default())
}

fn word(text: &str) -> String {
    hex(&Sha256::digest(text)[..2])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::sha256;

    fn label(time: &str) -> String {
        of(&serde_json::json!({"time": time, "agent": "agent:amber", "decision_type": "design"}).to_string())
    }

    #[test]
    fn label_has_the_digits_that_the_rule_names() {
        let words = ["amber", "design"]
            .map(|word| sha256(word.as_bytes())[..4].to_owned())
            .concat();
        assert_eq!(label("2026-01-31T12:00:59.5Z"), format!("202601311200{words}"));
        for other in [
            "",
            "yesterday",
            "2026-01-31T12:00:59+02:00",
            "+002026-01-31T12:00:59Z",
            "2026-01-31T12:00Z",
        ] {
            assert_eq!(label(other), format!("ffffffffffff{words}"), "{other:?}");
        }
        assert_eq!(of("no entry").len(), LABEL_DIGITS);
    }

    #[test]
    fn search_leaves_out_what_differs_in_one_part() {
        let may_be = |since, author, kind| Sought::new(since, author, kind).may_be(&label("2026-01-31T12:00:59Z"));
        assert!(may_be(None, None, None));
        assert!(may_be(Some("2026-01-31T12:00:30Z"), Some("amber"), Some("design")));
        assert!(may_be(Some("yesterday"), Some("agent:amber"), None));
        assert!(!may_be(Some("2026-01-31T12:01:00Z"), None, None));
        assert!(!may_be(None, Some("heron"), None));
        assert!(!may_be(None, None, Some("amber")));
    }
}
