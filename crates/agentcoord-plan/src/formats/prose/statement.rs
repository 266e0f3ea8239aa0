//! Finds statements such as `depends on T1 and T2` in a text. What they refer to is up to the caller.

use std::ops::Range;

use super::label::parse_label;

/// What a statement says about its subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Relation {
    /// `depends on`
    DependsOn,
    /// `blocked by`, which also means that it can't start if the reason isn't in the plan.
    BlockedBy,
    /// `after`, which is also common in sentences that have nothing to do with the order of tasks.
    After,
    /// `before`, of which the same is true.
    Before,
}

/// Where one phrase starts with another, the longer one comes first.
const PHRASES: &[(Relation, &[&str])] = &[
    (
        Relation::DependsOn,
        &[
            "depends on",
            "depends upon",
            "depends only on",
            "depend on",
            "dependent on",
            "depends_on",
            "depends-on",
            "dependson",
            "depends:",
            "dependencies:",
            "dependency:",
            "deps:",
            "dep:",
            "prerequisites:",
            "prerequisite:",
            "prereqs:",
            "prereq:",
            "requires:",
            "needs:",
            "after:",
            "waits for",
            "waits on",
        ],
    ),
    (
        Relation::BlockedBy,
        &[
            "blocked by",
            "blocked on",
            "blocked_by",
            "blocked-by",
            "blockedby",
            "waiting for",
            "waiting on",
        ],
    ),
    (
        Relation::After,
        &[
            "after",
            "requires",
            "require",
            "needs",
            "once",
            "wait for",
            "follows",
            "depends",
            "builds on",
            "blocked until",
            "wait until",
            "waits until",
        ],
    ),
    (Relation::Before, &["before", "until", "blocks", "unblocks"]),
];

const NEGATIONS: &[&str] = &["not", "no", "never", "n't", "no longer", "nothing"];

/// A line that ends with one of these continues on the next line.
const WRAPPED_ENDINGS: &[&str] = &[",", " and", " on", " by", "depends", "after"];

/// A line of text without its markup, joined with any lines that continue it.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) number: usize,
    pub(crate) text: String,
}

/// A phrase such as `depends on`, with the text around it.
#[derive(Debug)]
pub(crate) struct Statement<'a> {
    pub(crate) relation: Relation,
    /// The text since the previous statement, which may name the subject.
    pub(crate) lead: &'a str,
    /// The text that names what the subject is related to.
    pub(crate) object: &'a str,
}

impl Statement<'_> {
    /// Whether the phrase is set off as an annotation, rather than being in the middle of a sentence.
    pub(crate) fn is_annotation(&self) -> bool {
        !self.lead.trim_end().ends_with(char::is_alphanumeric)
    }

    /// Whether the phrase is about dependencies wherever it appears.
    pub(crate) fn is_unambiguous(&self) -> bool {
        matches!(self.relation, Relation::DependsOn | Relation::BlockedBy)
    }
}

/// Strips the markup from numbered lines. A statement that's wrapped, or followed by a list, ends up on one line.
///
/// For example, the lines `**Depends on**`, `- T1` and `- T2` become `Depends on:, T1, T2`.
pub(crate) fn join_lines<'a>(lines: impl IntoIterator<Item = (usize, &'a str)>) -> Vec<Line> {
    let mut joined: Vec<Line> = Vec::new();
    // While a list of references may follow, this is the indentation that its entries need.
    let mut list_indent: Option<usize> = None;
    let mut follows_wrapped_line = false;

    for (number, raw) in lines.into_iter().filter(|(_, raw)| !raw.trim().is_empty()) {
        let indent = raw.len() - raw.trim_start().len();
        let is_list_item = strip_list_marker(raw).is_some();
        let starts_block = is_list_item || is_heading(raw);
        let mut text = strip_markup(raw);

        // An entry that makes a statement of its own ends the list of references.
        let is_in_list = is_list_item && list_indent.is_some_and(|least| indent >= least);
        let is_reference = is_in_list && find_statements(&text).is_empty();
        if !is_reference {
            // If a list item introduces the references, they have to be nested inside it.
            let entry_indent = if is_list_item { indent + 1 } else { indent };
            list_indent = introduces_list(&text).then_some(entry_indent);
        }

        let is_continuation = follows_wrapped_line && !starts_block;
        follows_wrapped_line = WRAPPED_ENDINGS.iter().any(|&ending| text.ends_with(ending));

        match joined.last_mut() {
            Some(line) if is_reference => line.text.extend([", ", text.as_str()]),
            Some(line) if is_continuation => line.text.extend([" ", text.as_str()]),
            _ => {
                // A heading such as `Dependencies` only counts as a phrase when a colon follows it.
                if list_indent.is_some() && !text.ends_with(':') {
                    text.push(':');
                }
                joined.push(Line { number, text });
            }
        }
    }
    joined
}

fn is_heading(line: &str) -> bool {
    line.starts_with("##")
}

/// Removes a line's list or heading marker, its asterisks and backticks, and its quotation marks.
fn strip_markup(line: &str) -> String {
    let content = if is_heading(line) {
        line.trim().trim_start_matches(['#', ' '])
    } else {
        strip_list_marker(line).unwrap_or(line).trim()
    };
    strip_quotes(&content.replace(['*', '`'], ""))
}

/// Removes the quotation marks, along with any quoted message such as `"Waiting for players"`.
fn strip_quotes(text: &str) -> String {
    let is_message = |part: &str| matches!(match_phrase(&part.to_ascii_lowercase()), Some((Relation::BlockedBy, _)));

    // The parts at odd positions are the ones between quotation marks.
    let parts = text.split(['"', '“', '”']).enumerate();
    parts
        .filter(|&(position, part)| position % 2 == 0 || !is_message(part))
        .map(|(_, part)| part)
        .collect()
}

/// Whether a line is only a phrase, such as `Depends on:` or the heading `Dependencies`.
fn introduces_list(text: &str) -> bool {
    let field = format!("{}:", text.trim_end_matches(':'));
    matches!(&find_statements(&field)[..], [only] if only.lead.is_empty() && only.object.is_empty())
}

/// Returns what follows the bullet or number, if the line is a list item.
pub(crate) fn strip_list_marker(line: &str) -> Option<&str> {
    let line = line.trim_start();
    let after_digits = line.trim_start_matches(|c: char| c.is_ascii_digit());

    let rest = if after_digits.len() < line.len() {
        after_digits.strip_prefix(['.', ')'])?
    } else {
        line.strip_prefix(['-', '*', '+'])?
    };
    rest.strip_prefix([' ', '\t'])
}

/// Finds the statements in a line, except negated ones.
pub(crate) fn find_statements(line: &str) -> Vec<Statement<'_>> {
    let lowercase = line.to_ascii_lowercase();
    let phrases = find_phrases(&lowercase);

    let mut statements = Vec::new();
    let mut lead_start = 0;
    for (index, (relation, phrase)) in phrases.iter().enumerate() {
        // The object runs to the end of its clause, but never into the next phrase.
        let limit = phrases.get(index + 1).map_or(line.len(), |(_, next)| next.start);
        let rest = line[phrase.end..limit].trim_start_matches([':', ' ', '=', '_']);
        let object = &rest[..find_clause_end(rest)];

        let lead = &lowercase[lead_start..phrase.start];
        let relation = match &lowercase[phrase.clone()] {
            // `Don't start before T1` means `after T1`, whereas `Use a stub until T1` says nothing about order.
            "before" | "until" if ends_with_negated_clause(lead) => Some(Relation::After),
            "until" => None,
            _ => (!ends_with_negation(lead)).then_some(*relation),
        };

        if let Some(relation) = relation {
            statements.push(Statement {
                relation,
                lead: &line[lead_start..phrase.start],
                object,
            });
        }

        let object_start = limit - rest.len();
        lead_start = object_start + object.len();
    }
    statements
}

/// Finds the byte range of each phrase in a lowercase line. A phrase starts a word, and no two phrases overlap.
fn find_phrases(line: &str) -> Vec<(Relation, Range<usize>)> {
    let mut phrases = Vec::new();
    let mut previous_end = 0;

    for (start, _) in line.match_indices(|c: char| c.is_ascii_alphabetic()) {
        let is_inside_word = line[..start].ends_with(char::is_alphanumeric);
        if is_inside_word || start < previous_end {
            continue;
        }

        if let Some((relation, length)) = match_phrase(&line[start..]) {
            previous_end = start + length;
            phrases.push((relation, start..previous_end));
        }
    }
    phrases
}

/// Returns the relation and the length of the phrase that a lowercase text starts with.
fn match_phrase(text: &str) -> Option<(Relation, usize)> {
    PHRASES.iter().find_map(|&(relation, phrases)| {
        let phrase = phrases.iter().find(|phrase| {
            text.strip_prefix(**phrase)
                .is_some_and(|rest| phrase.ends_with(':') || !rest.starts_with(char::is_alphanumeric))
        })?;
        Some((relation, phrase.len()))
    })
}

/// Whether the last word is a negation. Only `n't` can be attached to another word.
fn ends_with_negation(lead: &str) -> bool {
    NEGATIONS.iter().any(|negation| {
        let before = lead.trim_end().strip_suffix(negation);
        before.is_some_and(|before| *negation == "n't" || !before.ends_with(char::is_alphanumeric))
    })
}

/// Whether one of the last few words is a negation, as in `must not be started`.
fn ends_with_negated_clause(lead: &str) -> bool {
    let clause = lead.rsplit(['.', ',', ';', ':', '(', '[', '—']).next().unwrap_or(lead);
    let is_negation =
        |word: &str| ["not", "cannot", "never"].contains(&word) || word.ends_with("n't") || word.ends_with("n’t");

    clause
        .split_whitespace()
        .rev()
        .take(5)
        .take_while(|&word| word != "-")
        .any(is_negation)
}

/// Finds the end of the sentence, or of the brackets that the text is in.
fn find_clause_end(text: &str) -> usize {
    let mut depth = 0_usize;

    for (offset, c) in text.char_indices() {
        let rest = &text[offset..];
        let is_break = || [";", ". ", " - ", " – ", "-->"].iter().any(|end| rest.starts_with(end));
        // These also occur within a list, as in `T1 - T3` and `T1; T2`.
        let continues_list = || {
            let next = rest.trim_start().strip_prefix(['-', '–', ';']);
            next.is_some_and(|next| parse_label(next.trim_start()).is_some())
        };

        match c {
            '(' | '[' => depth += 1,
            ')' | ']' if depth == 0 => return offset,
            ')' | ']' => depth -= 1,
            '|' | '—' if depth == 0 => return offset,
            _ if depth == 0 && is_break() && !continues_list() => return offset,
            _ => {}
        }
    }
    text.len()
}
