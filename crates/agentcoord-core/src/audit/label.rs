//! Labels of audit entries: what searches compare, in a few digits beside each hash. So a search reads only the entries
//! that it may be looking for.
//!
//! The first 12 digits are the entry's own time up to the minute, as in `202601311200` for `2026-01-31T12:00:00Z`. Then
//! come the first 4 digits of the SHA-256 of its author's name, which is what follows the last colon of `agent`, and those of
//! its `decision_type`. A time in another form counts as later than all others, so that no search misses the entry.
//!
//! The index has a summary of the labels of each full run of seals, so that a search can leave out whole runs.

use serde::Deserialize;
use sha2::{Digest, Sha256};

use crate::op::hex;

/// Hex digits of a label.
pub const LABEL_DIGITS: usize = 20;
/// Stands for a time in another form.
const LAST: &str = "ffffffffffff";

/// Computes the label of an entry from the bytes that were appended.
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

/// What a search looks for. The default is every entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sought {
    since: String,
    author: Option<String>,
    kind: Option<String>,
}

impl Sought {
    /// Looks for entries since a time such as `2026-01-31T12:00:00Z`, of an author with or without the `agent:` or
    /// `human:` before the name, and of a type.
    #[must_use]
    pub fn new(since: Option<&str>, author: Option<&str>, kind: Option<&str>) -> Self {
        Self {
            since: since.and_then(minute).unwrap_or_default(),
            author: author.map(name),
            kind: kind.map(word),
        }
    }

    /// Checks whether an entry with this label may be one of them. Only the entry itself tells for sure.
    #[must_use]
    pub fn may_be(&self, label: &str) -> bool {
        self.may_be_in(parts(label))
    }

    /// Looks for the entries that have this label.
    pub(crate) fn like(label: &str) -> Self {
        let [since, author, kind] = parts(label).map(str::to_owned);
        Self {
            since,
            author: Some(author),
            kind: Some(kind),
        }
    }

    /// Checks whether a run with this [`summary`] may have one of them.
    pub(crate) fn may_be_in(&self, [latest, authors, kinds]: [&str; 3]) -> bool {
        latest >= self.since.as_str()
            && self.author.as_ref().is_none_or(|author| authors.contains(author))
            && self.kind.as_ref().is_none_or(|kind| kinds.contains(kind))
    }
}

/// Sums labels up: the latest time, then their authors and their types, each once, with spaces between them.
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

/// Reads the digits of a time up to the minute; none when the time has another form.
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
