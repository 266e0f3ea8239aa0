//! The numbers by which a plan refers to its own parts, such as `T014`, `2.1`, `#7` and `Phase II`.

/// Words for parts of a plan that follow one another.
const PHASE_WORDS: &[&str] = &[
    "phase",
    "wave",
    "step",
    "stage",
    "milestone",
    "sprint",
    "iteration",
    "round",
    "batch",
    "week",
    "day",
];
const ROMAN_NUMERALS: &[&str] = &["I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"];
const LETTERS: &[&str] = &["A", "B", "C", "D", "E", "F", "G", "H"];
const NUMBER_WORDS: &[&str] = &[
    "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten",
];

/// Anything longer isn't a label.
const MAX_LABEL_BYTES: usize = 48;

/// A label, normalised so that `T002`, `Task 2` and `TASK-2` are equal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Label {
    /// What precedes the number, in lowercase. It's empty for a bare number.
    pub(crate) kind: String,
    /// The components of the number. A letter at the end, as in `2b`, is one of them.
    pub(crate) number: Vec<u32>,
}

impl Label {
    pub(crate) const TASK: &str = "t";
    pub(crate) const STORY: &str = "us";
    pub(crate) const ISSUE: &str = "#";

    /// Whether it numbers one of a series of phases, waves or steps.
    pub(crate) fn is_phase(&self) -> bool {
        PHASE_WORDS.contains(&self.kind.as_str())
    }

    pub(crate) fn is_bare(&self) -> bool {
        self.kind.is_empty()
    }

    /// Whether it's clearly meant as a reference, unlike `v2` or `3`.
    pub(crate) fn is_explicit(&self) -> bool {
        self.is_phase() || [Self::TASK, Self::STORY, Self::ISSUE].contains(&self.kind.as_str())
    }

    pub(crate) fn with_kind(&self, kind: &str) -> Self {
        Self {
            kind: kind.to_owned(),
            number: self.number.clone(),
        }
    }
}

/// Parses the label at the start of a text, and returns it with the rest of the text.
pub(crate) fn parse_label(text: &str) -> Option<(Label, &str)> {
    let (kind, numbered) = split_kind(text);

    let (number, rest) = match parse_digits(numbered) {
        Some(parsed) => parsed,
        None if PHASE_WORDS.contains(&kind.as_str()) => parse_spelled_number(numbered)?,
        None => return None,
    };
    (!rest.starts_with(char::is_alphanumeric)).then_some((Label { kind, number }, rest))
}

/// Parses the label that a title starts with, after any decoration. `3 bugs to fix` has none.
pub(crate) fn parse_title_label(title: &str) -> Option<(Label, &str)> {
    let (label, rest) = parse_label(title.trim_start_matches(|c: char| !c.is_alphanumeric() && c != '#'))?;

    // The last two turn a digit into a keycap emoji.
    let is_ordinal = rest.starts_with(['.', ')', ':', '\u{fe0f}', '\u{20e3}']);
    let is_quantity = label.is_bare() && label.number.len() == 1 && !is_ordinal;
    (!is_quantity).then_some((label, rest))
}

/// Finds the labels anywhere in a text.
pub(crate) fn find_labels(text: &str) -> Vec<Label> {
    let mut labels = Vec::new();
    let mut rest = text;

    while let Some(start) = rest.find(|c: char| c.is_alphanumeric() || c == '#') {
        rest = &rest[start..];
        match parse_label(rest) {
            Some((label, after)) => {
                labels.push(label);
                rest = after;
            }
            None => {
                rest = rest
                    .strip_prefix('#')
                    .unwrap_or(rest)
                    .trim_start_matches(char::is_alphanumeric);
            }
        }
    }
    labels
}

/// Splits off the word before a number, along with whatever separates the two.
fn split_kind(text: &str) -> (String, &str) {
    if let Some(rest) = text.strip_prefix('#') {
        return (Label::ISSUE.to_owned(), rest);
    }

    let (word, rest) = split_while(text, |c| c.is_ascii_alphabetic());
    let word = word.to_ascii_lowercase();
    let (word, rest) = match rest.split_at_checked(" story".len()) {
        Some((next, rest)) if word == "user" && next.eq_ignore_ascii_case(" story") => ("story".to_owned(), rest),
        _ => (word, rest),
    };

    let singular = word.strip_suffix('s').unwrap_or(&word);
    let kind = match singular {
        "task" | "item" => Label::TASK,
        "story" => Label::STORY,
        "issue" => Label::ISSUE,
        _ if PHASE_WORDS.contains(&singular) => singular,
        "" if word.is_empty() => return (word, rest),
        _ => return (word, rest.strip_prefix('-').unwrap_or(rest)),
    };

    let (_, rest) = split_while(rest, |c| matches!(c, ' ' | '-' | '_' | '#'));
    // `Task T3` names its kind twice.
    let rest = rest.strip_prefix('T').filter(|_| kind == Label::TASK).unwrap_or(rest);
    (kind.to_owned(), rest)
}

/// Parses a number such as `014`, `2.1` or `3b`.
fn parse_digits(text: &str) -> Option<(Vec<u32>, &str)> {
    let (digits, _) = split_while(text, |c| c.is_ascii_digit() || c == '.');
    // Two dots start a range, and one at the end finishes a sentence.
    let digits = digits.split("..").next()?.trim_end_matches('.');

    let components = digits.split('.').map(|component| component.parse().ok());
    let mut number: Vec<u32> = components.collect::<Option<_>>()?;

    let rest = &text[digits.len()..];
    match split_while(rest, |c| c.is_ascii_alphabetic()) {
        (letter, rest) if letter.len() == 1 => {
            number.extend(letter.bytes().map(|letter| u32::from(letter.to_ascii_lowercase())));
            Some((number, rest))
        }
        _ => Some((number, rest)),
    }
}

/// Parses a number such as `IV`, `B` or `two`.
fn parse_spelled_number(text: &str) -> Option<(Vec<u32>, &str)> {
    let (word, rest) = split_while(text, |c| c.is_ascii_alphabetic());
    let find = |spellings: &[&str], word: &str| (1..).zip(spellings).find_map(|(n, s)| (*s == word).then_some(n));

    let number = find(ROMAN_NUMERALS, word)
        .or_else(|| find(LETTERS, word))
        .or_else(|| find(NUMBER_WORDS, &word.to_ascii_lowercase()))?;
    Some((vec![number], rest))
}

/// Splits off the leading ASCII characters that match, up to the length of a label.
fn split_while(text: &str, matches: impl Fn(char) -> bool) -> (&str, &str) {
    let length = text.chars().take(MAX_LABEL_BYTES).take_while(|&c| matches(c)).count();
    text.split_at(length)
}
