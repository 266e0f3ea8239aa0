//! Renders the list of locks, grouped by holder and intent.

use agentcoord::core::lock::LockPath;
use agentcoord_history::is_internal_lock;
use agentcoord_util::escape::escape_line;
use agentcoord_views::locks::view::{LockTask, LockView};
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::output::text;
use maud::{Html, html};

use super::prose::render_prose;
use super::style::render_agent_link;
use crate::view::{ViewParams, details_url};

/// A group's files beyond this many are folded away.
const MAX_VISIBLE_FILES: usize = 12;

/// Renders one entry for each holder and intent, starting with those that other agents are waiting for.
pub(crate) fn render_locks(locks: &[LockView], params: &ViewParams) -> Html {
    let mut groups: Vec<Vec<&LockView>> = Vec::new();
    for lock in locks
        .iter()
        .filter(|lock| !is_internal_lock(&lock.path) && is_match(lock, params))
    {
        match groups.iter_mut().find(|group| belong_together(group[0], lock)) {
            Some(group) => group.push(lock),
            None => groups.push(vec![lock]),
        }
    }

    groups.sort_by_key(|group| {
        let is_uncontended = group
            .iter()
            .all(|lock| lock.waiters.is_empty() && lock.refused.is_empty());
        (is_uncontended, group[0].holder_name())
    });

    html! {
        @if groups.is_empty() { p.faint { @if params.search.is_empty() { "nothing is locked" } @else { "nothing found" } } }
        ul.list.locks {
            @for group in &groups { li { (render_group(group, locks)) } }
        }
    }
}

fn is_match(lock: &LockView, params: &ViewParams) -> bool {
    let task = lock.task.as_ref().map(LockTask::label);
    let words = [
        task.as_deref(),
        Some(&lock.path[..]),
        lock.holder_name(),
        lock.worktree_name(),
        lock.intent.as_deref(),
    ];
    let words: Vec<&str> = words.into_iter().flatten().chain(lock.waiter_names()).collect();
    params.matches(&words) || params.matches(&lock.refused)
}

fn belong_together(a: &LockView, b: &LockView) -> bool {
    a.holder_name() == b.holder_name() && a.worktree == b.worktree && a.intent == b.intent
}

fn render_group(locks: &[&LockView], all: &[LockView]) -> Html {
    let first = &locks[0];
    let directory = common_directory(locks);
    let (visible, folded) = locks.split_at(locks.len().min(MAX_VISIBLE_FILES));

    html! {
        div.line {
            @if let Some(name) = first.holder_name() { (render_agent_link(name)) } @else { span.faint { "requested" } }
            span.what {
                (render_prose(first.intent.as_deref().unwrap_or_default()))
                @if let Some(name) = first.worktree_name() { small { "in " (escape_line(name)) } }
            }
            span.faint { (text::count(locks.len() as u64, "file")) }
            span.when { @if let Some(deadline) = first.deadline { "expires " (deadline.ahead()) } }
        }
        div.paths {
            @if !directory.is_empty() { span.faint { (escape_line(directory)) } }
            (render_files(visible, directory, all))
            @if !folded.is_empty() {
                details { summary { (folded.len()) " more" } (render_files(folded, directory, all)) }
            }
        }
    }
}

/// Links to each lock, showing its path relative to `directory`.
fn render_files(locks: &[&LockView], directory: &str, all: &[LockView]) -> Html {
    html! {
        @for lock in locks {
            span.file {
                a href=(details_url(RowKind::Lock, &lock.path)) { (escape_line(&lock.path[directory.len()..])) }
                @if !lock.refused.is_empty() { " " span.warn { (escape_line(&text::brief(&lock.refused))) " refused" } }
                @if !lock.waiters.is_empty() {
                    " " span.warn { (escape_line(&text::brief(&lock.waiter_names()))) " waiting" }
                    @if let Some(obstacle) = find_obstacle(lock, all) {
                        " for " a href=(details_url(RowKind::Lock, &obstacle.path)) { (escape_line(&obstacle.path)) }
                    }
                }
            }
        }
    }
}

/// Finds the lock on an overlapping path that keeps a free one from its waiters.
fn find_obstacle<'a>(wanted: &LockView, all: &'a [LockView]) -> Option<&'a LockView> {
    let path = LockPath::parse(&wanted.path).ok().filter(|_| wanted.holder.is_none())?;
    let mut held = all.iter().filter(|lock| lock.holder.is_some());
    held.find(|lock| LockPath::parse(&lock.path).is_ok_and(|other| other.overlaps(&path)))
}

/// Finds the deepest directory that contains every path. It ends with a slash, or is empty.
fn common_directory<'a>(locks: &[&'a LockView]) -> &'a str {
    let first = &locks[0].path;
    let ancestors = first.match_indices('/').map(|(slash, _)| &first[..=slash]);

    // A lock on the directory itself doesn't count as inside it, or it would have no name left to show.
    let contains_all = |directory: &&str| {
        locks
            .iter()
            .all(|lock| lock.path.starts_with(directory) && lock.path != *directory)
    };
    ancestors.take_while(contains_all).last().unwrap_or_default()
}
