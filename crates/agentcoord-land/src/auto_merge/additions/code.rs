//! Joins top-level imports and definitions in source code.

use std::collections::HashSet;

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
const CONTINUATIONS: &str = "{ . ? : = => | & + where else elif elsif except finally catch rescue ensure end END";
/// Comments that apply to the next statement, whatever kind it is.
const BINDING_COMMENTS: [&str; 5] = ["///", "-next-line", "@ts-", "prettier-ignore", "//go:"];

/// A top-level statement: its lines, and its tokens including any attributes.
struct Statement<'t, 'a> {
    start: usize,
    end: usize,
    tokens: &'t [&'a str],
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

    let mut addition = Addition::new(side);
    let mut taken = HashSet::new();
    let mut follows_definition = false;
    for Statement { start, end, tokens } in list_statements(language, side.lines, scan) {
        let (attributes, tokens) = tokens.split_at(tokens.len() - skip_attributes(language, tokens).len());
        let routes = name_routes(attributes);
        let import = name_import(language, tokens);

        let is_existing = end <= side.start || start >= side.end;
        if is_existing {
            let names = import.or_else(|| name_definition(language, tokens)).unwrap_or_default();
            follows_definition |= !names.is_empty();
            taken.extend(names.into_iter().chain(routes));
            if let [variable, "=" | ":", ..] = tokens {
                taken.insert((*variable).to_owned());
            }
        } else if let Some(names) = import {
            // The addition is inside an existing import, or below one of its attributes.
            if start < side.start {
                return None;
            }
            let head = (start..end).find(|at| looks_like_import(side.lines[*at]));
            addition.push_item(head.unwrap_or(start), end, names)?;
        } else if language == Language::Make && !follows_definition {
            // The first target is the default goal.
            return None;
        } else {
            addition.push_block(start, end, [name_definition(language, tokens)?, routes].concat())?;
        }
    }

    if takes_comment_above(&addition, scan) {
        return None;
    }
    addition.finish(&taken)
}

/// Returns whether an existing comment describes whatever comes first in the hunk.
fn takes_comment_above(addition: &Addition<'_, '_>, scan: &Scan<'_>) -> bool {
    let Side { lines, start, .. } = addition.side;
    let Some(above) = (0..start).rfind(|at| !is_blank(lines[*at])) else {
        return false;
    };
    let comment = lines[above];
    let is_comment =
        scan.tokens_in(above, start).is_empty() && (scan.lines[above].is_top_level() || comment.contains("*/"));
    if !is_comment || comment.starts_with("//!") || comment.starts_with("#!") {
        return false;
    }

    // A plain comment above imports describes the file or the whole group.
    let touches_definition = addition.items.is_empty() && above + 1 == start && addition.leading_blanks().is_empty();
    let is_in_body = measure_indent(comment) > 0 && !comment.contains("*/");
    (touches_definition && !is_in_body) || BINDING_COMMENTS.iter().any(|mark| comment.contains(mark))
}

fn list_statements<'t, 'a>(language: Language, lines: &[&str], scan: &'t Scan<'a>) -> Vec<Statement<'t, 'a>> {
    let mut statements: Vec<Statement<'_, '_>> = Vec::new();
    let mut is_in_comment = false;
    for (at, line) in lines.iter().enumerate().filter(|(_, line)| !is_blank(line)) {
        let tokens = scan.tokens_in(at, at + 1);
        let is_outermost = scan.lines[at].is_top_level() && measure_indent(line) == 0;

        // A comment between statements belongs to none of them.
        is_in_comment = tokens.is_empty() && (is_outermost || (is_in_comment && scan.lines[at].is_continued));
        if is_in_comment {
            continue;
        }

        let may_start = is_outermost && !CONTINUATIONS.split(' ').any(|word| tokens.first() == Some(&word));
        match statements.last_mut() {
            Some(last) if !may_start || !is_finished(language, scan.tokens_in(last.start, at)) => last.end = at + 1,
            _ => statements.push(Statement {
                start: at,
                end: at + 1,
                tokens,
            }),
        }
    }

    for statement in &mut statements {
        statement.tokens = scan.tokens_in(statement.start, statement.end);
    }
    statements
}

/// Returns whether tokens make a whole statement, so that the next line starts a new one.
fn is_finished(language: Language, tokens: &[&str]) -> bool {
    use Language::{C, CSharp, Go, Java, JavaScript, Kotlin, Php, Rust, Sql};

    match (language, skip_attributes(language, tokens)) {
        (_, []) => tokens.is_empty(),
        // Preprocessor lines, Rust's `#![...]` and `<?php` have no terminator.
        (C | CSharp | Rust | Php, ["#" | "<", ..]) => true,
        (C | CSharp | Java | Php | Rust | Sql, [.., last]) => matches!(*last, ";" | "}"),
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
