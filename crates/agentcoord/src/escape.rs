//! Makes text from other agents safe to show, so that it can't control a terminal or pose as part of our output.

use agentcoord_core::invisible::is_invisible;

/// The most characters of another agent's text that are shown to a model.
const MAX_EXCERPT_CHARS: usize = 300;

/// Escapes control characters, including line breaks.
#[must_use]
pub fn escape_line(text: &str) -> String {
    escape(text, &[])
}

/// Escapes control characters, but keeps line breaks and tabs.
#[must_use]
pub fn escape_block(text: &str) -> String {
    escape(text, &['\n', '\t'])
}

/// Shortens another agent's text to one escaped line. Further lines could be mistaken for our own output.
#[must_use]
pub fn excerpt(text: &str) -> String {
    let one_line = text.split_whitespace().collect::<Vec<_>>().join(" ");

    let mut shortened: String = one_line.chars().take(MAX_EXCERPT_CHARS).collect();
    if shortened.len() < one_line.len() {
        shortened.push('…');
    }
    escape_line(&shortened)
}

fn escape(text: &str, kept: &[char]) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            c if kept.contains(&c) => escaped.push(c),
            '\n' | '\t' | '\r' => escaped.extend(c.escape_default()),
            c if is_invisible(c) => escaped.extend(c.escape_unicode()),
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terminal_escapes_and_hidden_characters_are_shown() {
        assert_eq!(escape_line("a\u{1b}[31mred\nb\u{202e}c"), r"a\u{1b}[31mred\nb\u{202e}c");
        assert_eq!(escape_block("a\nb\u{7}"), "a\nb\\u{7}");
    }

    #[test]
    fn excerpt_is_one_short_line() {
        assert_eq!(excerpt(" two\n lines "), "two lines");
        assert_eq!(excerpt(&"ä".repeat(301)), "ä".repeat(300) + "…");
    }
}
