//! Renders the list of locks, grouped by holder and intent.

use agentcoord_history::is_internal_lock;
use agentcoord_util::escape::escape_line;
use maud::{Markup, html};

use super::prose::render_prose;
use super::style::render_agent_link;
use crate::output::grid::Row;
use crate::output::{Grid, text};
use crate::ui::dashboard::view::details_url;

/// A group's files beyond this many are folded away.
const MAX_VISIBLE_FILES: usize = 12;
/// What `locks` shows as the holder of a path that only has waiters.
const NO_HOLDER: &str = "-";

/// The cells of a row from `locks`.
struct LockRow<'a> {
    path: &'a str,
    holder: &'a str,
    worktree: &'a str,
    expires: &'a str,
    waiters: &'a str,
    intent: &'a str,
}

impl<'a> LockRow<'a> {
    fn new(grid: &Grid, row: &'a Row) -> Self {
        Self {
            path: grid.cell(row, "PATH"),
            holder: grid.cell(row, "HOLDER"),
            worktree: grid.cell(row, "WORKTREE"),
            expires: grid.cell(row, "ENDS"),
            waiters: grid.cell(row, "WAITING"),
            intent: grid.cell(row, "INTENT"),
        }
    }

    fn belongs_with(&self, other: &Self) -> bool {
        self.holder == other.holder && self.worktree == other.worktree && self.intent == other.intent
    }
}

/// Renders one entry for each holder and intent, starting with those that other agents are waiting for.
pub(in crate::ui::dashboard) fn render_locks(grid: &Grid, rows: &[&Row]) -> Markup {
    let mut groups: Vec<Vec<LockRow<'_>>> = Vec::new();
    let locks = rows.iter().map(|row| LockRow::new(grid, row));
    for lock in locks.filter(|lock| !is_internal_lock(lock.path)) {
        match groups.iter_mut().find(|group| group[0].belongs_with(&lock)) {
            Some(group) => group.push(lock),
            None => groups.push(vec![lock]),
        }
    }

    groups.sort_by_key(|group| {
        let is_uncontended = group.iter().all(|lock| lock.waiters.is_empty());
        (is_uncontended, group[0].holder)
    });

    html! {
        ul.list.locks {
            @for group in &groups { li { (render_group(group)) } }
        }
    }
}

fn render_group(locks: &[LockRow<'_>]) -> Markup {
    let first = &locks[0];
    let directory = common_directory(locks);
    let (visible, folded) = locks.split_at(locks.len().min(MAX_VISIBLE_FILES));

    html! {
        div.line {
            @if first.holder == NO_HOLDER { span.faint { "requested" } } @else { (render_agent_link(first.holder)) }
            span.what {
                (render_prose(first.intent))
                @if !first.worktree.is_empty() { small { "in " (escape_line(first.worktree)) } }
            }
            span.faint { (text::count(locks.len() as u64, "file")) }
            span.when { @if !first.expires.is_empty() { "expires " (first.expires) } }
        }
        div.paths {
            @if !directory.is_empty() { span.faint { (escape_line(directory)) } }
            (render_files(visible, directory))
            @if !folded.is_empty() {
                details { summary { (folded.len()) " more" } (render_files(folded, directory)) }
            }
        }
    }
}

/// Links to each lock, showing its path relative to `directory`.
fn render_files(locks: &[LockRow<'_>], directory: &str) -> Markup {
    html! {
        @for lock in locks {
            span.file {
                a href=(details_url("locks show", lock.path)) { (escape_line(&lock.path[directory.len()..])) }
                @if !lock.waiters.is_empty() { " " span.warn { (escape_line(lock.waiters)) " waiting" } }
            }
        }
    }
}

/// Finds the deepest directory that contains every path. It ends with a slash, or is empty.
fn common_directory<'a>(locks: &[LockRow<'a>]) -> &'a str {
    let first = locks[0].path;
    let ancestors = first.match_indices('/').map(|(slash, _)| &first[..=slash]);

    // A lock on the directory itself doesn't count as inside it, or it would have no name left to show.
    let contains_all = |directory: &&str| {
        locks
            .iter()
            .all(|lock| lock.path.starts_with(directory) && lock.path != *directory)
    };
    ancestors.take_while(contains_all).last().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Tone;

    #[test]
    fn files_with_one_reason_are_one_entry_and_awaited_ones_come_first() {
        let mut grid = Grid::new(["PATH", "HOLDER", "WORKTREE", "SINCE", "ENDS", "WAITING", "INTENT"]);
        for [path, holder, waiting, intent] in [
            ["src/a/x.rs", "ann", "", "keys"],
            ["src/a/y.rs", "ann", "", "keys"],
            ["src/b.rs", "ann", "", "search"],
            ["src/c.rs", "zoe", "ann", "keys"],
        ] {
            grid.row(
                Tone::Plain,
                [path, holder, "", "1m ago", "in 1h", waiting, intent].map(str::to_owned),
            );
        }

        let html = render_locks(&grid, &grid.rows().iter().collect::<Vec<_>>()).0;
        assert_eq!(html.matches("<li>").count(), 3, "{html}");
        assert!(
            html.contains(">src/a/</span>") && html.contains(">y.rs</a>") && html.contains("2 files"),
            "{html}"
        );
        assert!(html.find("zoe") < html.find("search"), "{html}");
    }
}
