//! Joins additions to files that have one entry per line: `AUTHORS`, `.gitignore` and `requirements.txt`.

use std::collections::HashSet;

use super::entries::{Addition, Side, measure_indent, normalize, parse_package_name};
use super::order::{self, ListStyle, Usual};

const STYLE: ListStyle = ListStyle {
    is_item: |line| !line.starts_with('#'),
    is_positional: false,
    is_prose: false,
};

/// Returns the names of the entry on a line, or `None` if the line can't be moved safely.
type NameEntry = fn(&str) -> Option<Vec<String>>;

pub(super) fn join_authors<'a>(sides: [Side<'_, 'a>; 2], usual: Usual<'_>) -> Option<Vec<&'a str>> {
    // In this file, `#` starts a heading.
    if sides
        .iter()
        .any(|side| side.added_lines().any(|(_, line)| line.starts_with('#')))
    {
        return None;
    }
    join_lines(sides, usual, |line| {
        let is_person = line.starts_with(char::is_alphabetic) && !line.ends_with(':');
        is_person.then(|| line.split('<').take(2).map(normalize).collect())
    })
}

pub(super) fn join_patterns<'a>(sides: [Side<'_, 'a>; 2], usual: Usual<'_>) -> Option<Vec<&'a str>> {
    // The effect of a negation depends on the order.
    join_lines(sides, usual, |line| {
        (!line.starts_with('!')).then(|| vec![line.to_owned()])
    })
}

pub(super) fn join_requirements<'a>(sides: [Side<'_, 'a>; 2], usual: Usual<'_>) -> Option<Vec<&'a str>> {
    join_lines(sides, usual, |line| {
        line.starts_with(char::is_alphanumeric)
            .then(|| vec![parse_package_name(line)])
    })
}

fn join_lines<'a>(sides: [Side<'_, 'a>; 2], usual: Usual<'_>, name_entry: NameEntry) -> Option<Vec<&'a str>> {
    order::join(
        [split_lines(sides[0], name_entry)?, split_lines(sides[1], name_entry)?],
        STYLE,
        usual,
    )
}

fn split_lines<'s, 'a>(side: Side<'s, 'a>, name_entry: NameEntry) -> Option<Addition<'s, 'a>> {
    let above = &side.lines[..side.start];
    let is_continued = |line: &str| line.trim_end().ends_with('\\');
    if above.last().is_some_and(|line| is_continued(line))
        || side
            .find_next_line()
            .is_some_and(|at| measure_indent(side.lines[at]) > 0)
    {
        return None;
    }

    let mut addition = Addition::new(side);
    for (at, line) in side.added_lines().filter(|(_, line)| !line.starts_with('#')) {
        if is_continued(line) {
            return None;
        }
        addition.push_item(at, at + 1, name_entry(line.trim_end())?)?;
    }

    let others = above.iter().chain(&side.lines[side.end..]);
    let taken: HashSet<_> = others
        .filter_map(|line| name_entry(line.trim_end()))
        .flatten()
        .collect();
    addition.finish(&taken)
}
