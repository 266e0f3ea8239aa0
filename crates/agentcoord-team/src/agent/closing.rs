//! Reads the line with which an agent says how its turn has ended.

use agentcoord::core::redact;
use agentcoord_util::escape::escape_block;
use serde::{Deserialize, Serialize};

use super::caveats::{Caveat, list_marked, mark_as_earlier};

/// The word that starts a closing line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Keyword {
    Done,
    NothingNeeded,
    WaitFor,
    Question,
}

const KEYWORDS: [(&str, Keyword); 4] = [
    ("DONE", Keyword::Done),
    ("NOTHING NEEDED", Keyword::NothingNeeded),
    ("WAIT FOR", Keyword::WaitFor),
    ("QUESTION", Keyword::Question),
];
const EMPHASIS: [char; 3] = ['*', '_', '`'];

/// An agent's final message, with its secrets masked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Closing {
    pub(crate) keyword: Option<Keyword>,
    /// What follows the keyword on its line.
    pub(crate) line: String,
    /// The rest of the message. For a question it's the whole message, without the keyword.
    pub(crate) text: String,
    /// Whether anything but caveats follows the closing line.
    pub(crate) is_buried: bool,
}

impl Closing {
    /// Splits a message into its closing line, if it has one, and the rest.
    pub(crate) fn parse(message: &str) -> Self {
        let message = escape_block(&redact::secrets(message).replace("\r\n", "\n"));
        let mut lines: Vec<&str> = message.trim().lines().collect();

        let Some(ClosingLine { at, keyword, line }) = find_closing_line(&lines) else {
            let text = lines.join("\n");
            return Self {
                text,
                ..Self::default()
            };
        };

        let is_buried = lines[at + 1..].iter().copied().any(is_afterword);
        if keyword == Keyword::Question {
            lines[at] = line;
        } else {
            lines.remove(at);
        }
        Self {
            keyword: Some(keyword),
            line: line.to_owned(),
            text: lines.join("\n").trim().to_owned(),
            is_buried,
        }
    }

    /// Adds what the agent said earlier in the same turn, before something such as a Stop hook had it carry on.
    pub(super) fn add_earlier(&mut self, earlier: Self) {
        use Keyword::{Done, NothingNeeded, Question, WaitFor};

        // An unsettled question still stands. An earlier `DONE:` doesn't, because whatever followed may have shown it to
        // be wrong.
        if earlier.keyword == Some(Question) && self.keyword.is_none() {
            self.keyword = Some(Question);
            self.line = earlier.line;
        }

        let kept = match (earlier.keyword, self.keyword) {
            // Of a passing remark, or of a question that the agent has settled itself, only the caveats still matter.
            (None, _) | (Some(Question), Some(Done | NothingNeeded | WaitFor)) => {
                let caveats = list_marked(&earlier.text).into_iter();
                caveats.map(|caveat| caveat.to_line() + "\n").collect()
            }
            (Some(_), _) => earlier.text,
        };

        if !self.text.contains(kept.trim()) {
            let kept = mark_as_earlier(&kept, &self.text);
            self.text = format!("{}\n\n{}", kept.trim(), self.text).trim().to_owned();
        }
    }
}

/// A line of a message that starts with a keyword.
#[derive(Clone, Copy)]
struct ClosingLine<'a> {
    /// Its index among the message's lines.
    at: usize,
    keyword: Keyword,
    /// What follows the keyword.
    line: &'a str,
}

/// Finds the last question, or else the last closing line.
fn find_closing_line<'a>(lines: &[&'a str]) -> Option<ClosingLine<'a>> {
    let mut candidates = Vec::new();
    for (at, text) in list_prose(lines) {
        let is_last = at + 1 == lines.len();
        if let Some((keyword, line)) = parse_line(text, is_last) {
            candidates.push(ClosingLine { at, keyword, line });
        }
    }

    let last_question = candidates.iter().rfind(|found| found.keyword == Keyword::Question);
    last_question.or(candidates.last()).copied()
}

/// Returns whether a line after the closing line says more than a caveat.
fn is_afterword(line: &str) -> bool {
    // The word in capitals is enough, so that a variation such as `CAVEATS:` passes too.
    let is_caveat = Caveat::parse(line).is_some() || line.contains("CAVEAT");
    line.contains(char::is_alphanumeric) && !is_caveat
}

/// Lists the lines outside code blocks, with their indices. A block of one line may just be a closing line's Markdown.
fn list_prose<'a>(lines: &[&'a str]) -> Vec<(usize, &'a str)> {
    let lines: Vec<(usize, &str)> = lines.iter().copied().enumerate().collect();
    let blocks = lines
        .split(|(_, line)| line.trim_start().starts_with("```"))
        .enumerate();
    // Fences come in pairs, so every other block is code.
    let prose = blocks.filter(|(number, block)| number % 2 == 0 || block.len() == 1);
    prose.flat_map(|(_, block)| block.iter().copied()).collect()
}

/// Reads a line such as `DONE: add a cart` or `**DONE:** add a cart`, and returns the keyword and the text after it.
///
/// A summary may have a heading such as `Done:`, so a keyword that isn't in capitals only counts on the last line.
fn parse_line(line: &str, is_last: bool) -> Option<(Keyword, &str)> {
    // A line that's added in a quoted diff belongs to some file.
    if line.starts_with('+') {
        return None;
    }

    let (label, rest) = line.split_once(':')?;
    let word = label.trim_matches(|letter: char| !letter.is_alphabetic());
    let keyword = find_keyword(word, is_last)?;
    let (before_word, after_word) = label.split_once(word)?;

    let is_emphasis_closed = after_word.ends_with(EMPHASIS);
    let plain = if is_emphasis_closed {
        rest
    } else {
        strip_emphasis(rest, before_word)
    };
    let text = strip_code_span(plain.trim());

    // Some agents fill in every keyword like a form, and `QUESTION: none` asks nothing.
    if keyword == Keyword::Question && text.trim_end_matches('.').eq_ignore_ascii_case("none") {
        return None;
    }
    Some((keyword, text))
}

fn find_keyword(word: &str, ignores_case: bool) -> Option<Keyword> {
    let (spelling, keyword) = KEYWORDS
        .into_iter()
        .find(|(known, _)| word.eq_ignore_ascii_case(known))?;
    (ignores_case || word == spelling).then_some(keyword)
}

/// Removes the marks that close the emphasis that was opened right before the keyword. They either follow the colon
/// (`**DONE:** x`) or end the line (`**DONE: x**`).
fn strip_emphasis<'a>(text: &'a str, before_keyword: &str) -> &'a str {
    // A mark that's followed by a space is a bullet, as in `* DONE: x`.
    let attached = before_keyword.rsplit_once(' ').map_or(before_keyword, |(_, last)| last);
    let marks = attached.trim_matches(|mark: char| !EMPHASIS.contains(&mark));

    if let Some(inside) = text.strip_prefix(marks) {
        return inside;
    }
    text.trim_end().strip_suffix(marks).unwrap_or(text)
}

/// Removes the backticks around a text that's a single code span.
fn strip_code_span(text: &str) -> &str {
    match text.strip_prefix('`').and_then(|rest| rest.strip_suffix('`')) {
        Some(inside) if !inside.contains('`') => inside,
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_keyword_is_read_through_ordinary_markdown() {
        let forms = [
            "K: T",
            "**K:** T",
            "**K**: T",
            "**K: T**",
            "`K: T`",
            "- K: T",
            "* K: T",
            "> K: T",
            "## K: T",
            "1. _K:_ T",
        ];

        for ((word, keyword), form) in KEYWORDS.into_iter().flat_map(|one| forms.map(|form| (one, form))) {
            let line = form.replace('T', "fix `a_b`").replace('K', word);
            for message in [
                format!("Some text.\r\n\r\n{line}\r\n"),
                format!("```\n{line}\n```\nThanks."),
            ] {
                let closing = Closing::parse(&message);
                assert_eq!(
                    (closing.keyword, &closing.line[..]),
                    (Some(keyword), "fix `a_b`"),
                    "{message}"
                );
            }
        }
    }

    #[test]
    fn caveat_in_any_case_does_not_bury_the_closing_line() {
        for (afterword, is_buried) in [
            ("CAVEAT: slow", false),
            ("**Caveat:** slow", false),
            ("Half is left.", true),
        ] {
            let closing = Closing::parse(&format!("DONE: x\n{afterword}"));
            assert_eq!(closing.is_buried, is_buried, "{afterword}");
        }
    }

    #[test]
    fn question_wins_and_otherwise_the_last_line_does() {
        for (message, keyword, text) in [
            (
                "A or B.\nQUESTION: which?\nDONE: x",
                Some(Keyword::Question),
                "A or B.\nwhich?\nDONE: x",
            ),
            ("DONE: x\nWAIT FOR: T1", Some(Keyword::WaitFor), "DONE: x"),
            ("A or B.\nQuestion: which?", Some(Keyword::Question), "A or B.\nwhich?"),
            ("Done: half\nNOT DONE: the rest", None, "Done: half\nNOT DONE: the rest"),
            (
                "```\nQUESTION: 1,\nDONE: 2,\n```",
                None,
                "```\nQUESTION: 1,\nDONE: 2,\n```",
            ),
            ("QUESTION: none\nDONE: `x`", Some(Keyword::Done), "QUESTION: none"),
            ("I didn't need `QUESTION:`", None, "I didn't need `QUESTION:`"),
        ] {
            let closing = Closing::parse(message);
            assert_eq!((closing.keyword, &closing.text[..]), (keyword, text));
        }
    }
}
