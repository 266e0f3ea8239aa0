//! Works out whose lock a refused request ran into, in the form that the event log records.

use std::collections::BTreeSet;

use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::core::lock::{Conflict, Lock, LockPath};
use agentcoord::monitoring::outcome::Refusal;

/// Keeps one conflict for each path and agent, since an agent can hold a file both explicitly and through a hook.
pub fn merge_conflicts(conflicts: &mut Vec<Conflict>) {
    conflicts.dedup_by(|next, kept| {
        let is_repeat = (&next.path, &next.agent, next.waiting) == (&kept.path, &kept.agent, kept.waiting);
        // The explicit lock says why.
        if is_repeat && kept.intent.is_none() {
            std::mem::swap(next, kept);
        }
        is_repeat
    });
}

/// Describes a request for `wanted` that ran into `conflicts`. If several agents are in the way, it names the first
/// that holds a lock. Returns `None` if the agent called `requester` is only in its own way.
#[boxed]
pub async fn refusal_from_conflicts(
    store: &Store,
    requester: &str,
    wanted: &[LockPath],
    conflicts: &[Conflict],
) -> Option<Refusal> {
    let others = conflicts.iter().filter(|conflict| conflict.name != requester);
    // `false` sorts first, so this prefers an agent that holds a lock to one that's only waiting for it.
    let first = others.min_by_key(|conflict| conflict.waiting)?;

    let held = conflicts.iter().filter(|conflict| conflict.agent == first.agent);
    let paths = contested_paths(wanted, held.map(|conflict| &conflict.path));

    // A conflict doesn't say which lock it is.
    let is_that_lock = |lock: &Lock| lock.agent == first.agent && lock.since == first.since;
    let lock = find_lock(store, &first.path, is_that_lock).await;

    Some(Refusal {
        paths,
        holder: first.name.clone(),
        lock: lock.map(|lock| lock.number),
        command: None,
    })
}

/// Describes a request for `wanted` that was refused without a list of conflicts, by looking for another agent's lock.
#[boxed]
pub async fn refusal_from_locks(store: &Store, requester: &str, wanted: &[LockPath]) -> Option<Refusal> {
    for path in wanted {
        if let Some(lock) = find_lock(store, path, |lock| lock.name != requester).await {
            return Some(Refusal {
                paths: contested_paths(wanted, lock.paths.iter()),
                holder: lock.name.clone(),
                lock: Some(lock.number),
                command: None,
            });
        }
    }
    None
}

async fn find_lock(store: &Store, path: &LockPath, is_match: impl Fn(&Lock) -> bool) -> Option<Lock> {
    // This only adds detail to the history, so a failure mustn't replace the refusal.
    let overlapping = store.locks().around(path).await.ok()?;
    let mut locks = overlapping.into_iter().flat_map(|(_, state)| state.holders);

    locks.find(is_match)
}

/// Lists the paths that both sides want. Where a directory meets a file inside it, that's the file.
fn contested_paths<'a>(wanted: &[LockPath], held: impl Iterator<Item = &'a LockPath>) -> Vec<String> {
    let mut paths = BTreeSet::new();

    for held in held {
        for wanted in wanted.iter().filter(|wanted| wanted.overlaps(held)) {
            let narrower = std::cmp::max_by_key(wanted.as_str(), held.as_str(), |path| path.len());
            paths.insert(narrower.to_owned());
        }
    }
    Vec::from_iter(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contested_path_is_the_narrower_of_two_that_overlap() {
        let parse = |paths: [&str; 3]| paths.map(|path| LockPath::parse(path).expect("a valid path"));
        let wanted = parse(["src/a.rs", "docs/", "free.rs"]);
        let held = parse(["src/", "docs/guide.md", "other.rs"]);

        assert_eq!(contested_paths(&wanted, held.iter()), ["docs/guide.md", "src/a.rs"]);
    }
}
