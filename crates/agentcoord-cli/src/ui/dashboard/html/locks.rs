//! The locks, grouped by agent and reason.

use agentcoord::escape::escape_line;
use maud::{Markup, html};

use super::html;
use super::view::address;
use crate::output::grid::Row;
use crate::output::text;

/// Files of a group that are shown at once.
const SHOWN: usize = 12;

/// Returns the rows of `locks`: an entry for each agent and reason, first those for which others wait.
pub(super) fn of(rows: &[&Row]) -> Markup {
    let mut groups: Vec<Vec<Lock<'_>>> = Vec::new();
    for lock in rows.iter().map(|row| Lock::of(row)) {
        match groups.iter_mut().find(|group| group[0].is_beside(&lock)) {
            Some(group) => group.push(lock),
            None => groups.push(vec![lock]),
        }
    }
    groups.sort_by_key(|group| (group.iter().all(|lock| lock.waiting.is_empty()), group[0].holder));
    html! { ul.list.locks { @for group in &groups { li { (entry(group)) } } } }
}

/// A row, by the names of its columns.
struct Lock<'a> {
    path: &'a str,
    holder: &'a str,
    ends: &'a str,
    waiting: &'a str,
    intent: &'a str,
}

impl<'a> Lock<'a> {
    fn of(row: &'a Row) -> Self {
        let [path, holder, _, ends, waiting, intent] = [0, 1, 2, 3, 4, 5].map(|i| row.cells[i].as_str());
        Self {
            path,
            holder,
            ends,
            waiting,
            intent,
        }
    }

    fn is_beside(&self, other: &Self) -> bool {
        (self.holder, self.intent) == (other.holder, other.intent)
    }
}

fn entry(locks: &[Lock<'_>]) -> Markup {
    let first = &locks[0];
    let common = common(locks);
    let files = |locks: &[Lock<'_>]| {
        html! {
            @for lock in locks {
                span.file {
                    a href=(address("locks show", lock.path)) { (escape_line(&lock.path[common.len()..])) }
                    @if !lock.waiting.is_empty() { " " span.warn { (escape_line(lock.waiting)) " waits" } }
                }
            }
        }
    };
    let (shown, more) = locks.split_at(locks.len().min(SHOWN));
    html! {
        div.line {
            @if first.holder == "-" { span.faint { "waited for" } } @else { (html::agent(first.holder)) }
            span.what { (escape_line(first.intent)) }
            span.faint { (text::count(i128::try_from(locks.len()).unwrap_or(0), "file")) }
            span.when { @if !first.ends.is_empty() { "ends " (first.ends) } }
        }
        div.paths {
            @if !common.is_empty() { span.faint { (escape_line(common)) } }
            (files(shown))
            @if !more.is_empty() { details { summary { (more.len()) " more" } (files(more)) } }
        }
    }
}

/// Returns the directories that all paths begin with.
fn common<'a>(locks: &[Lock<'a>]) -> &'a str {
    let first = locks[0].path;
    // The lock of the directory itself would have no name left.
    let all_have = |start: &&str| {
        locks
            .iter()
            .all(|lock| lock.path.starts_with(start) && lock.path != *start)
    };
    let starts = first.match_indices('/').map(|(slash, _)| &first[..=slash]);
    starts.take_while(all_have).last().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{Grid, Tone};

    #[test]
    fn files_with_one_reason_are_one_entry_and_awaited_ones_come_first() {
        let mut grid = Grid::new(["PATH", "HOLDER", "SINCE", "ENDS", "WAITING", "INTENT"]);
        for [path, holder, waiting, intent] in [
            ["src/a/x.rs", "ann", "", "keys"],
            ["src/a/y.rs", "ann", "", "keys"],
            ["src/b.rs", "ann", "", "search"],
            ["src/c.rs", "zoe", "ann", "keys"],
        ] {
            grid.row(
                Tone::Plain,
                [path, holder, "1m ago", "in 1h", waiting, intent].map(str::to_owned),
            );
        }
        let html = of(&grid.rows().iter().collect::<Vec<_>>()).0;
        assert_eq!(html.matches("<li>").count(), 3, "{html}");
        assert!(
            html.contains(">src/a/</span>") && html.contains(">y.rs</a>") && html.contains("2 files"),
            "{html}"
        );
        assert!(html.find("zoe") < html.find("search"), "{html}");
    }
}
