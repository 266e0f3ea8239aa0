//! Joins top-level imports and definitions in source code.

use std::collections::HashSet;
use std::ops::Range;

use super::entries::{Addition, Side, is_blank, measure_indent};
use super::language::Language;
use super::names::{name_definition, name_import, name_routes};
use super::order::{self, ListStyle, Usual};
use super::scan::{Scan, skip_attributes};

const STYLE: ListStyle = ListStyle {
    is_item: looks_like_import,
    is_positional: false,
    is_prose: false,
};
const IMPORT_PREFIXES: [&str; 9] = [
    "import ", "from ", "use ", "using ", "mod ", "pub ", "#include", "require", "export ",
];
/// An unindented line that starts with one of these tokens still belongs to the statement above.
const CONTINUATIONS: [&str; 20] = [
    "{", ".", "?", ":", "=", "=>", "|", "&", "+", "where", "else", "elif", "elsif", "except", "finally", "catch",
    "rescue", "ensure", "end", "END",
];
/// Comments that apply to the next statement, whatever kind it is.
const BINDING_COMMENTS: [&str; 5] = ["///", "-next-line", "@ts-", "prettier-ignore", "//go:"];

/// A top-level statement: its lines, and its tokens including any attributes.
struct Statement<'t, 'a> {
    start: usize,
    end: usize,
    tokens: &'t [&'a str],
}

impl<'t, 'a> Statement<'t, 'a> {
    /// Returns the tokens of any leading attributes, such as `#[test]`, and then the statement's own.
    fn split_attributes(&self, language: Language) -> (&'t [&'a str], &'t [&'a str]) {
        let rest = skip_attributes(language, self.tokens);
        (&self.tokens[..self.tokens.len() - rest.len()], rest)
    }

    /// Returns the names that the statement imports or defines. Other statements have none.
    fn list_declared_names(&self, language: Language) -> Vec<String> {
        let (_, tokens) = self.split_attributes(language);
        name_import(language, tokens)
            .or_else(|| name_definition(language, tokens))
            .unwrap_or_default()
    }

    /// Returns the names that an addition mustn't reuse: whatever the statement declares, routes or assigns to.
    fn list_taken_names(&self, language: Language) -> Vec<String> {
        let (attributes, tokens) = self.split_attributes(language);
        let mut names = self.list_declared_names(language);
        names.extend(name_routes(attributes));
        if let [variable, "=" | ":", ..] = tokens {
            names.push((*variable).to_owned());
        }
        names
    }
}

pub(super) fn join<'a>(
    language: Language,
    sides: [Side<'_, 'a>; 2],
    scans: &[Scan<'a>; 2],
    usual: Usual<'_>,
) -> Option<Vec<&'a str>> {
    order::join(
        [
            split(language, sides[0], &scans[0])?,
            split(language, sides[1], &scans[1])?,
        ],
        STYLE,
        usual,
    )
}

/// Splits an addition into imports and definitions. Returns `None` if it has anything else, or reuses a name.
fn split<'s, 'a>(language: Language, side: Side<'s, 'a>, scan: &Scan<'a>) -> Option<Addition<'s, 'a>> {
    if !scan.lines[side.start].is_top_level() || !scan.lines[side.end].is_top_level() {
        return None;
    }

    let (existing, added): (Vec<_>, Vec<_>) = list_statements(language, side.lines, scan)
        .into_iter()
        .partition(|statement| statement.end <= side.start || statement.start >= side.end);

    // A Makefile's first target is its default goal, so new targets have to come below an existing one.
    if language == Language::Make {
        let mut above = existing.iter().filter(|statement| statement.end <= side.start);
        if above.all(|statement| statement.list_declared_names(language).is_empty()) {
            return None;
        }
    }

    let mut addition = Addition::new(side);
    for statement in &added {
        push_statement(language, statement, &mut addition)?;
    }
    if takes_comment_above(&addition, scan) {
        return None;
    }

    let taken: HashSet<String> = existing
        .iter()
        .flat_map(|statement| statement.list_taken_names(language))
        .collect();
    addition.finish(&taken)
}

/// Adds an import as an item, or a definition as a block. Returns `None` for any other statement.
fn push_statement(language: Language, statement: &Statement<'_, '_>, addition: &mut Addition<'_, '_>) -> Option<()> {
    let Statement { start, end, .. } = *statement;
    let side = addition.side;
    let (attributes, tokens) = statement.split_attributes(language);

    if let Some(names) = name_import(language, tokens) {
        // The addition is inside an existing import, or below one of its attributes.
        if start < side.start {
            return None;
        }
        let head = (start..end).find(|at| looks_like_import(side.lines[*at]));
        return addition.push_item(head.unwrap_or(start), end, names);
    }

    let mut names = name_definition(language, tokens)?;
    names.extend(name_routes(attributes));
    addition.push_block(start, end, names)
}

/// Returns whether an existing comment describes whatever comes first in the hunk. Only one side can come first, so
/// the other one would lose that comment.
fn takes_comment_above(addition: &Addition<'_, '_>, scan: &Scan<'_>) -> bool {
    let Side { lines, start, .. } = addition.side;
    let Some(above) = (0..start).rfind(|at| !is_blank(lines[*at])) else {
        return false;
    };

    match classify_comment(lines[above], above..start, scan) {
        None | Some(Comment::FileHeader | Comment::EndOfBody) => false,
        Some(Comment::Binding) => true,
        // A plain comment only describes a definition right below it. Above imports, it's about the whole group.
        Some(Comment::Plain) => {
            let starts_with_definition = addition.items.is_empty();
            let has_gap = above + 1 < start || !addition.leading_blanks().is_empty();
            starts_with_definition && !has_gap
        }
    }
}

/// What a comment above an addition is about.
enum Comment {
    /// The whole file, as with `//! Parses dates.` or `#!/bin/sh`.
    FileHeader,
    /// The next statement, even across blank lines, as with `/// Parses a date.` or `// @ts-ignore`.
    Binding,
    /// The definition above it, as with an indented `# NOTE` at the end of a Python function.
    EndOfBody,
    /// Perhaps the next statement, as with `// Parses a date.` or the ` */` that ends a block comment.
    Plain,
}

/// Returns `None` if `line` isn't a comment. `span` covers that line and the blank ones below it.
fn classify_comment(line: &str, span: Range<usize>, scan: &Scan<'_>) -> Option<Comment> {
    if !scan.tokens_in(span.start, span.end).is_empty() {
        return None;
    }
    // The last line of a long string has no tokens either.
    let ends_block_comment = line.contains("*/");
    if !scan.lines[span.start].is_top_level() && !ends_block_comment {
        return None;
    }

    if line.starts_with("//!") || line.starts_with("#!") {
        Some(Comment::FileHeader)
    } else if BINDING_COMMENTS.iter().any(|mark| line.contains(mark)) {
        Some(Comment::Binding)
    } else if measure_indent(line) > 0 && !ends_block_comment {
        Some(Comment::EndOfBody)
    } else {
        Some(Comment::Plain)
    }
}

/// Groups the lines of a file into its top-level statements.
fn list_statements<'t, 'a>(language: Language, lines: &[&str], scan: &'t Scan<'a>) -> Vec<Statement<'t, 'a>> {
    let mut statements: Vec<Statement<'t, 'a>> = Vec::new();
    let mut previous = None;

    for (at, line) in lines.iter().enumerate().filter(|(_, line)| !is_blank(line)) {
        let kind = classify_line(line, at, previous, scan);
        previous = Some(kind);
        if kind == LineKind::OuterComment {
            continue;
        }

        let end = at + 1;
        if let Some(last) = statements.last_mut() {
            let starts_statement = kind == LineKind::Start && is_finished(language, scan.tokens_in(last.start, at));
            if !starts_statement {
                last.end = end;
                last.tokens = scan.tokens_in(last.start, end);
                continue;
            }
        }
        statements.push(Statement {
            start: at,
            end,
            tokens: scan.tokens_in(at, end),
        });
    }
    statements
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LineKind {
    /// Part of a comment between statements, which belongs to none of them.
    OuterComment,
    /// A line such as `fn main() {`, which starts a statement unless the one above is unfinished.
    Start,
    /// A line that's indented, is inside brackets or a string, or begins with a token such as `else`.
    Continuation,
}

/// `previous` is the kind of the nearest line above that isn't blank.
fn classify_line(line: &str, at: usize, previous: Option<LineKind>, scan: &Scan<'_>) -> LineKind {
    let is_outermost = scan.lines[at].is_top_level() && measure_indent(line) == 0;
    let continues_comment = previous == Some(LineKind::OuterComment) && scan.lines[at].is_continued;

    match scan.tokens_in(at, at + 1) {
        [] if is_outermost || continues_comment => LineKind::OuterComment,
        [first, ..] if CONTINUATIONS.contains(first) => LineKind::Continuation,
        _ if is_outermost => LineKind::Start,
        _ => LineKind::Continuation,
    }
}

/// Returns whether tokens make a whole statement, so that the next line starts a new one.
fn is_finished(language: Language, tokens: &[&str]) -> bool {
    use Language::{C, CSharp, Go, Java, JavaScript, Kotlin, Php, Rust, Sql};

    match (language, skip_attributes(language, tokens)) {
        // Attributes by themselves, such as `#[test]`, still lack the statement that they apply to.
        (_, []) => tokens.is_empty(),
        // Preprocessor lines, Rust's `#![...]` and `<?php` have no terminator.
        (C | CSharp | Rust | Php, ["#" | "<", ..]) => true,
        (C | CSharp | Java | Php | Rust | Sql, [.., last]) => matches!(*last, ";" | "}"),
        // Semicolons are optional here, so a statement ends unless its last token calls for more.
        (Go | JavaScript | Kotlin, [.., last]) => !matches!(
            *last,
            "=" | "=>" | "," | "." | "?" | ":" | "+" | "|" | "&" | "export" | "default"
        ),
        _ => true,
    }
}

fn looks_like_import(line: &str) -> bool {
    IMPORT_PREFIXES.iter().any(|prefix| line.starts_with(prefix)) || line.contains("= require(")
}
