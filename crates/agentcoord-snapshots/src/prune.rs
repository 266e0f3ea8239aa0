//! Deletes what's too old, and the oldest changes if there are too many.

use std::collections::HashSet;
use std::time::Duration;

use agentcoord_util::duration::{millis, now_millis};
use serde::{Deserialize, Serialize};

use crate::change::ChangeKind;
use crate::error::Result;
use crate::inventory::Inventory;
use crate::limits::{MAX_CHANGES, MAX_HISTORY_BYTES, RETENTION};
use crate::stash::list_stashed_versions;
use crate::store::{
    CALLS, CHECKOUTS, IGNORED, LOSSES, LockedStore, OBJECTS, VERSIONS, is_older_than, read_json, remove,
};

/// Pruning reads every change, so it waits until this much has been added, or this much time has passed.
const BYTES_BETWEEN_PRUNINGS: u64 = 16 << 20;
const TIME_BETWEEN_PRUNINGS_MS: u64 = 3_600_000;

const CALL_RETENTION: Duration = Duration::from_secs(24 * 3_600);

#[derive(Debug, Default, Serialize, Deserialize)]
struct Growth {
    pruned_at: u64,
    added_bytes: u64,
}

/// Accounts for what has been added under this lock. With `may_prune`, it also prunes if that's due.
pub(crate) fn keep_within_limits(store: &LockedStore<'_>, may_prune: bool) -> Result<()> {
    let added_bytes = store.added_bytes.take();
    if added_bytes == 0 && !may_prune {
        return Ok(());
    }

    let path = store.dir.join("growth");
    let mut growth: Growth = read_json(&path)?.unwrap_or_default();
    growth.added_bytes += added_bytes;

    let is_due = growth.added_bytes > BYTES_BETWEEN_PRUNINGS
        || now_millis().abs_diff(growth.pruned_at) > TIME_BETWEEN_PRUNINGS_MS;
    if is_due && may_prune {
        prune(store, MAX_HISTORY_BYTES - BYTES_BETWEEN_PRUNINGS)?;
        growth = Growth {
            pruned_at: now_millis(),
            added_bytes: 0,
        };
    } else if added_bytes == 0 {
        return Ok(());
    }
    store.write_json(&path, &growth)
}

pub(crate) fn prune(store: &LockedStore<'_>, max_history_bytes: u64) -> Result<()> {
    for (folder, retention) in [
        (CALLS, CALL_RETENTION),
        (CHECKOUTS, RETENTION),
        (IGNORED, RETENTION),
        (LOSSES, RETENTION),
        (VERSIONS, RETENTION),
    ] {
        for path in store.list(folder)?.iter().filter(|path| is_older_than(path, retention)) {
            remove(path)?;
        }
    }

    let inventories: Vec<Inventory> = store.read_all(CHECKOUTS)?;
    let entries = inventories.into_iter().flat_map(|inventory| inventory.entries);
    let current = entries.map(|entry| entry.version).chain(list_stashed_versions(store)?);
    let mut needed: HashSet<String> = current.map(|version| version.hash).collect();

    // No number of ordinary edits can push out a loss.
    let mut changes = store.read_changes()?;
    changes.sort_by_key(|change| change.kind == ChangeKind::Ordinary);

    let mut bytes = 0;
    for (index, change) in changes.iter().enumerate() {
        let added: HashSet<(&String, u64)> = change
            .list_versions()
            .filter(|version| !needed.contains(&version.hash))
            .map(|version| (&version.hash, version.size))
            .collect();
        let size: u64 = added.iter().map(|(_, size)| size).sum();

        let is_expired = now_millis().saturating_sub(change.at) > millis(RETENTION);
        if is_expired || change.files.is_empty() || index >= MAX_CHANGES || bytes + size > max_history_bytes {
            remove(&store.change_path(change))?;
        } else {
            bytes += size;
            needed.extend(added.into_iter().map(|(hash, _)| hash.clone()));
        }
    }

    for path in store.list(OBJECTS)? {
        if !needed.contains(&*path.file_name().unwrap_or_default().to_string_lossy()) {
            remove(&path)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use agentcoord_git::RepoPath;

    use super::*;
    use crate::call::Suspects;
    use crate::change::{Change, FileChange};
    use crate::place::Place;
    use crate::store::Store;
    use crate::version::{FileKind, State, Version};

    #[test]
    fn expired_changes_go_first_and_then_the_oldest_ordinary_ones() -> Result<()> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let store = Store {
            dir: dir.path().to_owned(),
        };
        let store = store.lock(Duration::ZERO)?;

        let mut changes = Vec::new();
        for (content, kind, age) in [
            ("aaaa", ChangeKind::Loss, millis(RETENTION) + 1),
            ("bbbb", ChangeKind::Loss, 3_000),
            ("cccc", ChangeKind::Ordinary, 2_000),
            ("dddd", ChangeKind::Ordinary, 1_000),
        ] {
            let version = Version::new(content.as_bytes(), FileKind::File(0o644));
            store.write_object(&version, content.as_bytes())?;

            let mut change = Change::new(kind, &Place::default(), &Suspects::default(), content);
            change.at -= age;
            change.files.push(FileChange {
                path: RepoPath::new("file"),
                before: State::Saved(version.clone()),
                ..FileChange::default()
            });
            store.write_change(&change)?;
            changes.push((change.id, version));
        }

        prune(&store, 10)?;
        for ((id, version), is_kept) in changes.iter().zip([false, true, false, true]) {
            assert_eq!(store.read_changes()?.iter().any(|change| change.id == *id), is_kept);
            assert_eq!(store.read_object(version).is_ok(), is_kept);
        }
        Ok(())
    }
}
