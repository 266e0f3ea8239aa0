//! Finds statements such as `depends on T1 and T2` in a text. What they refer to is up to the caller.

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
pub(crate) fn join_lines<'a>(lines: impl IntoIterator<Item = (usize, &'a str)>) -> Vec<Line> {
    let mut joined: Vec<Line> = Vec::new();
    // While a list of references may follow, this is the indentation that its entries need.
    let mut list_indent = None;
    let mut is_wrapped = false;

    for (number, raw) in lines.into_iter().filter(|(_, raw)| !raw.trim().is_empty()) {
        let indent = raw.len() - raw.trim_start().len();
        let entry = strip_list_marker(raw);
        let is_heading = raw.starts_with("##");

        let content = entry.unwrap_or(raw).trim();
        let content = if is_heading {
            content.trim_start_matches(['#', ' '])
        } else {
            content
        };
        let text = strip_quotes(&content.replace(['*', '`'], ""));

        let is_listed = entry.is_some() && list_indent.is_some_and(|least| indent >= least);
        let separator = if is_listed && find_statements(&text).is_empty() {
            Some(", ")
        } else {
            list_indent = introduces_list(&text).then_some(indent + usize::from(entry.is_some()));
            (is_wrapped && entry.is_none() && !is_heading).then_some(" ")
        };
        is_wrapped = [",", " and", " on", " by", "depends", "after"]
            .iter()
            .any(|end| text.ends_with(end));

        match (joined.last_mut(), separator) {
            (Some(line), Some(separator)) => line.text.extend([separator, &text]),
            _ if list_indent.is_some() && !text.ends_with(':') => joined.push(Line {
                number,
                text: text + ":",
            }),
            _ => joined.push(Line { number, text }),
        }
    }
    joined
}

/// Removes the quotation marks, along with any quoted message such as `"Waiting for players"`.
fn strip_quotes(text: &str) -> String {
    let is_message = |part: &str| matches!(match_phrase(&part.to_ascii_lowercase()), Some((Relation::BlockedBy, _)));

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

    let mut phrases = Vec::new();
    let mut position = 0;
    for (start, _) in lowercase.match_indices(|c: char| c.is_ascii_alphabetic()) {
        if start >= position
            && !lowercase[..start].ends_with(char::is_alphanumeric)
            && let Some((relation, length)) = match_phrase(&lowercase[start..])
        {
            position = start + length;
            phrases.push((relation, start..position));
        }
    }

    let mut statements = Vec::new();
    let mut lead_start = 0;
    for (index, (relation, phrase)) in phrases.iter().enumerate() {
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
        lead_start = limit - rest.len() + object.len();
    }
    statements
}

fn match_phrase(text: &str) -> Option<(Relation, usize)> {
    PHRASES.iter().find_map(|&(relation, phrases)| {
        let phrase = phrases.iter().find(|phrase| {
            text.strip_prefix(**phrase)
                .is_some_and(|rest| phrase.ends_with(':') || !rest.starts_with(char::is_alphanumeric))
        })?;
        Some((relation, phrase.len()))
    })
}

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
        let is_break = || [". ", " - ", " – ", "-->"].iter().any(|end| rest.starts_with(end));
        // These also occur within a list, as in `T1 - T3` and `T1; T2`.
        let continues = || {
            let next = rest.trim_start().strip_prefix(['-', '–', ';']);
            next.is_some_and(|next| parse_label(next.trim_start()).is_some())
        };

        match c {
            '(' | '[' => depth += 1,
            ')' | ']' if depth == 0 => return offset,
            ')' | ']' => depth -= 1,
            '|' | '—' if depth == 0 => return offset,
            _ if depth == 0 && (c == ';' || is_break()) && !continues() => return offset,
            _ => {}
        }
    }
    text.len()
}
