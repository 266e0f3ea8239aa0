//! Puts text from agents into Markdown so that it's only ever shown as text.

use agentcoord_util::escape::{escape_block, escape_line};

/// Characters that have a meaning inline, in CommonMark or in a common extension such as tables or math.
const SYNTAX: &str = r"\`*_[]|~#$^{}";

/// Escapes text for a heading, a table cell or the middle of a line.
pub fn escape(text: &str) -> String {
    let text = escape_line(text);
    let mut escaped = String::with_capacity(text.len());

    for (index, c) in text.char_indices() {
        let before = &text[..index];
        let after = &text[index + c.len_utf8()..];

        match c {
            // Not every renderer honors a backslash before these.
            '<' => escaped.push_str("&lt;"),
            '&' => escaped.push_str("&amp;"),
            _ if is_syntax(before, c, after) => escaped.extend(['\\', c]),
            _ => escaped.push(c),
        }
    }
    escaped
}

/// Like [`escape`], for a pull request. GitHub acts on `@name` and `fix #56` even after a backslash, but not in code.
pub(crate) fn escape_for_github(text: &str) -> String {
    let is_in_word = |c: char| c.is_alphanumeric() || "@#/:._-".contains(c);
    let mut escaped = String::new();
    // The text since the last reference. It's escaped in one go, because escaping depends on a character's neighbors.
    let mut plain = String::new();

    for piece in text.split_inclusive(|c| !is_in_word(c)) {
        // A piece is a word and the character that ends it. A final period or colon belongs to the sentence.
        let word = piece.trim_end_matches(|c| !is_in_word(c)).trim_end_matches(['.', ':']);
        if is_reference(word) {
            escaped += &escape(&std::mem::take(&mut plain));
            escaped.extend(["`", word, "`"]);
            plain += &piece[word.len()..];
        } else {
            plain += piece;
        }
    }
    escaped + &escape(&plain)
}

/// Recognizes a mention, an email address, and an issue's number or URL.
fn is_reference(word: &str) -> bool {
    let word = word.to_lowercase();
    let has_number_after = |marker: &str| {
        word.split(marker)
            .skip(1)
            .any(|rest| rest.starts_with(char::is_numeric))
    };
    word.contains('@') || ["#", "gh-", "/issues/", "/pull/"].into_iter().any(has_number_after)
}

fn is_syntax(before: &str, c: char, after: &str) -> bool {
    match c {
        // An underscore inside a word means nothing, and file names are easier to read without the backslash.
        '_' => !(before.ends_with(char::is_alphanumeric) && after.starts_with(char::is_alphanumeric)),
        // GitHub turns bare addresses into links.
        ':' => after.starts_with("//"),
        '.' => before.ends_with("www"),
        _ => SYNTAX.contains(c),
    }
}

/// Formats several lines as an indented code block, in which nothing is markup. It has to follow a blank line.
pub fn code_block(text: &str) -> String {
    escape_block(text).lines().map(|line| format!("    {line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use pulldown_cmark::{Event, Options, Parser};

    use super::*;

    /// Returns a document's text, and how many other things it has.
    fn parse(markdown: &str) -> (String, usize) {
        let mut text = String::new();
        let mut markup = 0;

        for event in Parser::new_ext(markdown, Options::all() - Options::ENABLE_SMART_PUNCTUATION) {
            match event {
                Event::Text(part) => text += &part,
                _ => markup += 1,
            }
        }
        (text, markup)
    }

    #[test]
    fn any_punctuation_is_shown_as_it_was_written() {
        let punctuation: Vec<char> = ('!'..='~').filter(char::is_ascii_punctuation).collect();
        let mut samples = Vec::from(["![x](y)", "a`<img src=x>`b", "&lt;", "x {#id}", "[^1]"].map(str::to_owned));
        for a in &punctuation {
            samples.extend(punctuation.iter().map(|b| format!("{a}{b}x{b}{a} {a}y{b}z{b}z{a} {b}")));
        }

        for template in ["## TEXT", "- a: TEXT", "| a |\n|---|\n| TEXT |"] {
            let (plain, markup) = parse(template);
            for sample in &samples {
                let document = template.replace("TEXT", &escape(sample));
                assert_eq!(parse(&document), (plain.replace("TEXT", sample), markup), "{document}");
            }
        }
    }

    #[test]
    fn whatever_github_would_act_on_is_code() {
        for (text, expected) in [
            ("ask @ann, or @acme/web.", "ask `@ann`, or `@acme/web`."),
            (
                "doesn't fix #56 (or a/b#7, GH-8)",
                "doesn't fix `#56` (or `a/b#7`, `GH-8`)",
            ),
            (
                "closes https://github.com/a/b/issues/5",
                "closes `https://github.com/a/b/issues/5`",
            ),
            ("C# and *é*", r"C\# and \*é\*"),
        ] {
            assert_eq!(escape_for_github(text), expected);
        }

        // An agent's own backticks can't end the code early.
        let markdown = escape_for_github(r"`@ann` ``#5|\@bob`");
        let code = Parser::new(&markdown).filter(|event| matches!(event, Event::Code(_)));
        assert_eq!((code.count(), &parse(&markdown).0[..]), (3, r"`` ``|\`"));
    }

    #[test]
    fn addresses_are_not_links_and_ordinary_text_is_unchanged() {
        assert_eq!(escape("https://www.example.org"), r"https\://www\.example.org");

        let ordinary = "Fix src/user_auth.rs (again): 1 + 2 > 2, isn't it?";
        assert_eq!(escape(ordinary), ordinary);
    }
}
