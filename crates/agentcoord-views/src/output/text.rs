//! Formats counts, short lists and errors for people.

use agentcoord_util::escape::{escape_line, quote_excerpt};
use agentcoord_util::text::shorten_title;

use crate::error::CliError;

/// How much of an approval's digest is shown. No other action shares this many digits.
const DIGEST_DIGITS: usize = 24;

/// Shortens an approval's digest to a prefix that's safe to pass to `--digest`.
pub(crate) fn shorten_digest(digest: &str) -> &str {
    digest.get(..DIGEST_DIGITS).unwrap_or(digest)
}

/// Returns whether text is a unified diff, as `git diff` and `diff -u` write it.
pub(crate) fn is_diff(text: &str) -> bool {
    let has = |head: &str| text.lines().any(|line| line.starts_with(head));
    has("diff --git ") || (has("--- ") && has("+++ ") && has("@@ "))
}

/// Returns a number with its noun, as in "1 entry" and "2 entries".
pub fn count(number: impl Into<i128>, noun: &str) -> String {
    let number = number.into();
    let is_after_vowel = |stem: &str| stem.ends_with(['a', 'e', 'i', 'o', 'u']);
    match (number, noun.strip_suffix('y')) {
        (1, _) => format!("1 {noun}"),
        (_, Some(stem)) if !is_after_vowel(stem) => format!("{number} {stem}ies"),
        _ if noun.ends_with('s') => format!("{number} {noun}es"),
        _ => format!("{number} {noun}s"),
    }
}

/// Names a task within a sentence, as in `3fa85f64 "Fix the login"`. An ID alone means nothing to the reader.
pub fn task_label(id: &str, title: &str) -> String {
    format!("{id} {}", quote_excerpt(shorten_title(title)))
}

/// Joins words with commas. Returns `None` if there are none, so that the field is left out.
pub(crate) fn join_nonempty(words: &[String]) -> Option<String> {
    (!words.is_empty()).then(|| words.join(", "))
}

/// Returns the first word, followed by how many more there are, as in `a.rs +2`.
pub fn brief(words: &[impl AsRef<str>]) -> String {
    brief_list(words, 1)
}

/// Like [`brief`], with up to `limit` words.
pub(crate) fn brief_list(words: &[impl AsRef<str>], limit: usize) -> String {
    let shown = words
        .iter()
        .take(limit)
        .map(AsRef::as_ref)
        .collect::<Vec<_>>()
        .join(", ");
    match words.len().saturating_sub(limit) {
        0 => shown,
        hidden => format!("{shown} +{hidden}"),
    }
}

/// Formats an error with its next steps, for people.
pub fn error(error: &CliError) -> String {
    let mut out = if error.awaits_review {
        "The pull request is open, and is waiting for a review.\n".to_owned()
    } else {
        format!("error: {}\n", escape_line(&error.message))
    };
    for note in &error.notes {
        out.push_str(&format!("  {}\n", escape_line(note)));
    }

    let width = error.next.iter().map(|n| n.purpose.chars().count()).max().unwrap_or(0);
    for next in &error.next {
        out.push_str(&format!(
            "  {:width$}   {}\n",
            escape_line(&next.purpose),
            escape_line(&next.command)
        ));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn noun_agrees_with_its_number() {
        let shown = [(0, "task"), (1, "entry"), (2, "entry"), (2, "process")].map(|(n, noun)| count(n, noun));
        assert_eq!(shown, ["0 tasks", "1 entry", "2 entries", "2 processes"]);
        assert_eq!([count(2, "key"), count(2, "day")], ["2 keys", "2 days"]);
    }
}
