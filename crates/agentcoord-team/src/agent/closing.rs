//! Reads the line with which an agent says how its turn has ended.

use agentcoord::core::redact;
use agentcoord_util::escape::escape_block;
use serde::{Deserialize, Serialize};

use super::caveats::{list_marked, mark_as_earlier};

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
    /// A question wins, and otherwise the last closing line does.
    pub(crate) fn parse(message: &str) -> Self {
        let message = escape_block(&redact::secrets(message).replace("\r\n", "\n"));
        let mut lines: Vec<&str> = message.trim().lines().collect();

        let parse = |(at, line)| Some((at, parse_line(line, at + 1 == lines.len())?));
        let found = list_prose(&lines).into_iter().filter_map(parse);
        let Some((at, (keyword, line))) = found.max_by_key(|(_, (keyword, _))| *keyword == Keyword::Question) else {
            let text = lines.join("\n");
            return Self {
                text,
                ..Self::default()
            };
        };

        let is_afterword = |line: &&str| line.contains(char::is_alphanumeric) && !line.contains("CAVEAT");
        let is_buried = lines[at + 1..].iter().any(is_afterword);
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

        let kept = match (earlier.keyword, self.keyword) {
            // It has settled its own question, so only its caveats still matter.
            (Some(Question), Some(Done | NothingNeeded | WaitFor)) | (None, _) => {
                let caveats = list_marked(&earlier.text).into_iter();
                caveats.map(|caveat| caveat.to_line() + "\n").collect()
            }
            (Some(Question), None) => {
                self.keyword = earlier.keyword;
                self.line = earlier.line;
                earlier.text
            }
            // An earlier `DONE:` doesn't stand, because whatever followed may have shown it to be wrong.
            (Some(_), _) => earlier.text,
        };

        if !self.text.contains(kept.trim()) {
            let kept = mark_as_earlier(&kept, &self.text);
            self.text = format!("{}\n\n{}", kept.trim(), self.text).trim().to_owned();
        }
    }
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
    let (start, rest) = line.split_once(':')?;
    let word = start.trim_matches(|letter: char| !letter.is_alphabetic());
    let is_match = |known: &str| word == known || is_last && word.eq_ignore_ascii_case(known);
    let (_, keyword) = KEYWORDS.into_iter().find(|(known, _)| is_match(known))?;

    // Emphasis that's still open at the colon ends right after it (`**DONE:** x`), or with the line (`**DONE: x**`).
    let before = &start[..start.find(word)?];
    let opened = before.rsplit_once(' ').map_or(before, |(_, last)| last);
    let open = opened.trim_matches(|mark| !EMPHASIS.contains(&mark));
    let rest = match rest.strip_prefix(open).or(rest.trim_end().strip_suffix(open)) {
        Some(inside) if !start.ends_with(EMPHASIS) => inside,
        _ => rest,
    };
    let rest = rest.trim();
    let unquoted = rest.strip_prefix('`').and_then(|rest| rest.strip_suffix('`'));
    let rest = unquoted.filter(|inside| !inside.contains('`')).unwrap_or(rest);

    let is_diff = line.starts_with('+');
    let is_no_question = keyword == Keyword::Question && rest.trim_end_matches('.').eq_ignore_ascii_case("none");
    (!is_diff && !is_no_question).then_some((keyword, rest))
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
