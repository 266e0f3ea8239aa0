//! Joins the elements of a list, map or import list that spans several lines.

use std::collections::HashSet;

use super::entries::{Addition, Side, parse_package_name};
use super::language::Language;
use super::names::{list_bound_names, name_go_import};
use super::order::{self, ListStyle, Usual};
use super::scan::{Scan, is_string, outer_tokens, skip_attributes, skip_brackets, unquote};

/// What the brackets around an addition hold.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Container {
    /// Anything in square brackets. Its elements may repeat.
    List,
    /// A map, set, struct or enum. Its keys are unique.
    Map,
    /// An enum in which a member without a value is numbered by its position.
    NumberedEnum,
    /// The names in `use a::{...}`, `import {...}` or `from a import (...)`.
    Imports,
    /// Go's `import (...)`, which has no commas.
    GoImports,
}

pub(super) fn join<'a>(
    language: Language,
    sides: [Side<'_, 'a>; 2],
    scans: &[Scan<'a>; 2],
    usual: Usual<'_>,
) -> Option<Vec<&'a str>> {
    let opener = scans[0].lines[sides[0].start].opener?;
    let container = identify_container(language, &scans[0].tokens[..=opener])?;

    // The order of names doesn't matter. In any other list it may, so those keep their positions.
    let is_imports = matches!(container, Container::Imports | Container::GoImports);
    let is_json_object = container == Container::Map && language == Language::Json;
    let is_list_of_names = matches!(scans[0].tokens[..opener], [.., "__all__" | "dependencies", "="]);
    let lists_names = is_imports || is_json_object || is_list_of_names;
    let style = ListStyle {
        is_item: |line| !line.trim_start().starts_with([')', ']', '}', '#', '/']),
        is_positional: !lists_names,
        is_prose: false,
    };
    let main = split(language, container, sides[0], &scans[0])?;
    let branch = split(language, container, sides[1], &scans[1])?;
    order::join([main, branch], style, usual)
}

/// Recognizes a container from the file's tokens up to and including its opening bracket.
fn identify_container(language: Language, tokens: &[&str]) -> Option<Container> {
    // The header is the part of the statement before the bracket, such as `export enum Color`.
    let (_, before_bracket) = tokens.split_last()?;
    let header = before_bracket
        .rsplit(|token| matches!(*token, ";" | "{" | "}" | "="))
        .next()?;

    match (language, tokens) {
        (Language::Shell, _) => None,
        (Language::Go, [.., "import", "("]) => Some(Container::GoImports),
        (Language::Python, [.., "import", "("]) | (_, [.., "import" | "export" | "::", "{"]) => {
            Some(Container::Imports)
        }
        (Language::C | Language::CSharp | Language::JavaScript, [.., "{"]) if header.contains(&"enum") => {
            Some(Container::NumberedEnum)
        }
        (_, [.., "{"]) => Some(Container::Map),
        (_, [.., "["]) => Some(Container::List),
        _ => None,
    }
}

/// Splits an addition into elements. Returns `None` unless they're all whole, and safe to move.
fn split<'s, 'a>(
    language: Language,
    container: Container,
    side: Side<'s, 'a>,
    scan: &Scan<'a>,
) -> Option<Addition<'s, 'a>> {
    let opener = scan.lines[side.start].opener?;

    // A line is between elements if it comes right after the opening bracket or after one of its commas.
    let is_between_elements = |at: usize| {
        let line = scan.lines[at];
        if line.opener != Some(opener) || line.is_continued {
            return false;
        }
        let follows_opener = line.token == opener + 1;
        container == Container::GoImports || follows_opener || scan.tokens[line.token - 1] == ","
    };
    // A doc comment describes whatever comes first in the hunk, and only one side can come first.
    let takes_doc_comment = side.lines[..side.start]
        .last()
        .is_some_and(|line| ends_doc_comment(line));
    if !is_between_elements(side.start) || !is_between_elements(side.end) || takes_doc_comment {
        return None;
    }

    // An item runs from `head` to the next line that's between elements, so it may hold several of them.
    let mut addition = Addition::new(side);
    let mut head = side.start;
    for end in side.start + 1..=side.end {
        let tokens = scan.tokens_in(head, end);
        if tokens.is_empty() {
            // Blank lines and comments come before the item's head.
            head = end;
        } else if is_between_elements(end) {
            let names = name_elements(language, container, tokens)
                .into_iter()
                .collect::<Option<Vec<_>>>()?;
            addition.push_item(head, end, names.concat())?;
            head = end;
        }
    }

    let taken = list_taken_names(language, container, side, scan, opener)?;
    addition.finish(&taken)
}

/// Recognizes a `///` comment, and the last line of a block comment.
fn ends_doc_comment(line: &str) -> bool {
    let text = line.trim();
    text.starts_with("///") || (text.starts_with(['/', '*']) && text.ends_with("*/"))
}

/// Lists the names of the existing elements, which an addition mustn't reuse. `opener` is the index of the container's
/// opening bracket. Returns `None` if an existing element depends on what comes before it.
fn list_taken_names(
    language: Language,
    container: Container,
    side: Side<'_, '_>,
    scan: &Scan<'_>,
    opener: usize,
) -> Option<HashSet<String>> {
    // Only a plain list may repeat what it already has.
    if container == Container::List {
        return Some(HashSet::new());
    }

    let closer = scan.tokens.len() - skip_brackets(&scan.tokens[opener..]).len() - 1;
    let tokens_above = &scan.tokens[opener + 1..scan.lines[side.start].token];
    let tokens_below = scan.tokens.get(scan.lines[side.end].token..closer)?;
    let above = name_elements(language, container, tokens_above);
    let below = name_elements(language, container, tokens_below);

    // A member below that has no value of its own would be numbered from whichever side comes last.
    let is_next_immovable = below.first().is_some_and(Option::is_none);
    if container == Container::NumberedEnum && is_next_immovable {
        return None;
    }

    // The other elements stay where they are, so it doesn't matter if some of them can't be moved.
    let names_by_element = above.into_iter().chain(below).flatten();
    Some(names_by_element.flatten().collect())
}

/// Returns the names of each element, or `None` for one that can't be moved safely.
fn name_elements(language: Language, container: Container, tokens: &[&str]) -> Vec<Option<Vec<String>>> {
    if container == Container::GoImports {
        return tokens
            .split_inclusive(|token| is_string(token))
            .map(|line| Some(vec![name_go_import(line)?]))
            .collect();
    }

    split_at_commas(tokens)
        .into_iter()
        .map(|element| name_element(language, container, skip_attributes(language, element)))
        .collect()
}

/// Splits tokens at the commas between elements. Those in brackets, or in a type such as `Map<K, V>`, don't count.
fn split_at_commas<'t, 'a>(tokens: &'t [&'a str]) -> Vec<&'t [&'a str]> {
    let mut elements = Vec::new();
    let mut start = 0;
    let mut open_generics = 0_usize;
    for (at, token) in outer_tokens(tokens) {
        match token {
            "<" if at > 0 && tokens[at - 1].starts_with(char::is_uppercase) => open_generics += 1,
            ">" => open_generics = open_generics.saturating_sub(1),
            "," if open_generics == 0 => {
                elements.push(&tokens[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }

    elements.push(&tokens[start..]);
    elements.retain(|element| !element.is_empty());
    elements
}

/// Returns the names that no other element may have, or `None` if the element can't be moved safely.
fn name_element(language: Language, container: Container, tokens: &[&str]) -> Option<Vec<String>> {
    match (container, tokens) {
        (Container::Imports, _) => return Some(list_bound_names(tokens)),
        // `Red = 1` takes the names `Red` and `=1`. A member without a value is numbered by its position.
        (Container::NumberedEnum, [name, "=", ..]) => return Some(vec![(*name).to_owned(), tokens[1..].concat()]),
        (Container::NumberedEnum, _) => return None,
        _ => {}
    }

    if !is_movable(language, tokens) {
        return None;
    }

    // The key is whatever comes before the first separator, as in `key: value` or `key => value`.
    let separator = outer_tokens(tokens).find(|(_, token)| matches!(*token, ":" | "=" | "=>" | "(" | "{"));
    let Some((at @ 1.., separator)) = separator else {
        // The element has no key.
        return Some(vec![name_value(tokens)]);
    };
    let key = &tokens[..at];
    let has_integer_value = matches!(tokens[at + 1..], [value] if value.parse::<i64>().is_ok());

    let names = match separator {
        // `Red = 1` takes both its name and its value, because two members of an enum shouldn't share either.
        "=" if has_integer_value && language != Language::Toml => {
            vec![tokens[at - 1].to_owned(), tokens[at..].concat()]
        }
        // In a list, `route("/login")` is a value, whereas in an enum, `Variant(u8)` has a name.
        "(" | "{" if container != Container::Map => vec![name_value(tokens)],
        // A key can be computed, as in `[KEY]: value`.
        _ if key.ends_with(&["]"]) => vec![key.concat()],
        _ => vec![unquote(tokens[at - 1]).to_owned()],
    };
    Some(names)
}

/// Returns false for an element whose position matters, and for a statement, which isn't an element at all.
fn is_movable(language: Language, tokens: &[&str]) -> bool {
    let has_outer = |wanted: &str| outer_tokens(tokens).any(|(_, token)| token == wanted);
    let is_match_arm = matches!(language, Language::Rust | Language::CSharp) && has_outer("=>");
    if is_match_arm || has_outer(";") {
        return false;
    }

    match tokens {
        [] => false,
        // A spread, such as `...defaults` or `**defaults`.
        [".", ".", ..] | ["*", ..] => false,
        // A keyword starts a statement, unless it's a key, as in `case: "upper"`.
        ["case" | "var" | "let" | "const" | "return", next, ..] => *next == ":",
        _ => true,
    }
}

/// A value is known by its first string, as in `route("/login", login)`, or else by its whole text.
fn name_value(tokens: &[&str]) -> String {
    let is_key = |at: usize| tokens.get(at + 1) == Some(&":");
    let Some(at) = (0..tokens.len()).find(|at| is_string(tokens[*at]) && !is_key(*at)) else {
        return tokens.concat();
    };

    let text = unquote(tokens[at]);
    let is_requirement = ["==", ">=", "<=", "~=", "!="]
        .iter()
        .any(|operator| text.contains(operator));
    if is_requirement {
        parse_package_name(text)
    } else {
        text.to_owned()
    }
}
