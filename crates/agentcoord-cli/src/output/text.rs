//! Text for people. Foreign text is escaped, so that no stored text can control a terminal.

use agentcoord::core::invisible::is_invisible;
use agentcoord_system::programs::USES_POWERSHELL;

use crate::error::CliError;

/// Escapes one line of foreign text.
pub(crate) fn line(text: &str) -> String {
    escape(text, false)
}

/// Escapes foreign text that may have several lines.
pub(crate) fn block(text: &str) -> String {
    escape(text, true)
}

/// Returns whether text is a unified diff, as `git diff` and `diff -u` write it.
pub(crate) fn is_diff(text: &str) -> bool {
    let has = |head: &str| text.lines().any(|line| line.starts_with(head));
    has("diff --git ") || (has("--- ") && has("+++ ") && has("@@ "))
}

fn escape(text: &str, lines: bool) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' | '\t' if lines => out.push(c),
            '\n' | '\t' | '\r' => out.extend(c.escape_default()),
            c if is_invisible(c) => out.extend(c.escape_unicode()),
            c => out.push(c),
        }
    }
    out
}

/// Most characters of a text that another agent has written, in an answer to a model.
const FOREIGN: usize = 300;

/// Returns a text of another agent for an answer: one line, and not too long. More lines could look like other parts of the
/// answer.
pub(crate) fn foreign(text: &str) -> String {
    let mut short: String = text
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .chars()
        .take(FOREIGN)
        .collect();
    if short.len() < text.trim().len() && short.chars().count() == FOREIGN {
        short.push('…');
    }
    line(&short)
}

/// Returns a number with its noun, as in "1 entry" and "2 entries".
pub(crate) fn count(number: impl Into<i128>, noun: &str) -> String {
    let number = number.into();
    match (number, noun.strip_suffix('y')) {
        (1, _) => format!("1 {noun}"),
        (_, Some(stem)) => format!("{number} {stem}ies"),
        (_, None) if noun.ends_with('s') => format!("{number} {noun}es"),
        (_, None) => format!("{number} {noun}s"),
    }
}

/// Returns the first word, and the number of the others.
pub(crate) fn brief(words: &[impl AsRef<str>]) -> String {
    match words {
        [] => String::new(),
        [only] => only.as_ref().to_owned(),
        [first, others @ ..] => format!("{} +{}", first.as_ref(), others.len()),
    }
}

/// Quotes a word for a shell.
pub(crate) fn shell(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./@:=,+%".contains(c);
    // PowerShell takes `@name` for a variable.
    if !(word.is_empty() || USES_POWERSHELL && word.starts_with('@')) && word.chars().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Formats an error with its next steps, for people.
pub(crate) fn error(error: &CliError) -> String {
    let mut out = format!("error: {}\n", line(&error.message));
    for note in &error.notes {
        out.push_str(&format!("  {}\n", line(note)));
    }
    let width = error.next.iter().map(|n| n.purpose.chars().count()).max().unwrap_or(0);
    for next in &error.next {
        out.push_str(&format!("  {:width$}   {}\n", line(&next.purpose), line(&next.command)));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terminal_escapes_and_hidden_characters_are_shown() {
        assert_eq!(line("a\u{1b}[31mred\nb\u{202e}c"), r"a\u{1b}[31mred\nb\u{202e}c");
        assert_eq!(block("a\nb\u{7}"), "a\nb\\u{7}");
    }

    #[test]
    fn noun_agrees_with_its_number() {
        let shown = [(0, "task"), (1, "entry"), (2, "entry"), (2, "process")].map(|(n, noun)| count(n, noun));
        assert_eq!(shown, ["0 tasks", "1 entry", "2 entries", "2 processes"]);
    }

    #[test]
    fn word_survives_the_shell() {
        assert_eq!(shell("src/a.rs"), "src/a.rs");
        assert_eq!(shell("it's $HOME"), r"'it'\''s $HOME'");
        assert_eq!(shell(""), "''");
    }
}
