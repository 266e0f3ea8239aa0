//! Remembers the files that an agent was refused, and tells it when they're free.

use std::collections::BTreeSet;

use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord_git::Git;
use agentcoord_util::escape::mention;

use super::committed::{CommittedLocks, locate};
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::context::{Checkouts, is_in_other_checkout};
use crate::state::conversation::{FileKey, StateFile};

pub(super) fn remember_refused_files(state: &StateFile, checkout: &Id, paths: &[LockPath]) {
    let files = paths.iter().map(|path| FileKey::new(checkout, path));
    state.update(|state| state.refused_files.extend(files));
}

/// Names the refused files that have become free, and forgets them.
#[boxed]
pub(crate) async fn announce_freed_files<'a>(
    agent: &'a Agent,
    state: &'a StateFile,
    checkouts: Checkouts<'a>,
) -> Result<Option<String>> {
    let mut refused_files = state.read().refused_files;
    // The whole conversation shares that list, and this subagent may be the one that holds the file.
    if agent.is_subagent && !refused_files.is_empty() {
        let awaited_files = agent.file.read().awaited_files;
        refused_files.retain(|file| awaited_files.contains_key(file));
    }
    if refused_files.is_empty() {
        return Ok(None);
    }

    let refused_paths: Vec<LockPath> = refused_files
        .iter()
        .filter_map(FileKey::split)
        .map(|(_, path)| LockPath::parse(path))
        .collect::<Result<_, _>>()?;
    CommittedLocks::new(&agent.connection, checkouts.state_dir)
        .release_overlapping(&refused_paths)
        .await?;

    let store = agent.store().await?;
    let own_path = agent.owner_path(&store).await?;
    let mut freed_files = Vec::new();

    for file in &refused_files {
        if let Some((checkout, path)) = file.split()
            && list_blockers(&store, &own_path, &checkout.parse()?, &LockPath::parse(path)?)
                .await?
                .is_empty()
        {
            freed_files.push(file.clone());
        }
    }
    Ok(announce_files(agent, state, checkouts, &freed_files))
}

/// Says that these files are free, and stops waiting for them.
pub(crate) fn announce_files(
    agent: &Agent,
    state: &StateFile,
    checkouts: Checkouts<'_>,
    files: &[FileKey],
) -> Option<String> {
    if files.is_empty() {
        return None;
    }
    state.update(|state| state.refused_files.retain(|file| !files.contains(file)));
    agent
        .file
        .update(|session| session.awaited_files.retain(|file, _| !files.contains(file)));

    // A set, because the same path may have become free in several checkouts.
    let paths: BTreeSet<String> = files
        .iter()
        .filter_map(FileKey::split)
        .map(|(_, path)| mention(path))
        .collect();
    let paths = Vec::from_iter(paths).join(", ");
    let news = format!("Files you were blocked from editing are now free: {paths}");

    let changed: Vec<String> = files
        .iter()
        .filter_map(|file| name_if_changed(checkouts, file))
        .collect();
    if changed.is_empty() {
        return Some(news);
    }
    Some(format!(
        "{news}. Someone else's uncommitted changes are still in {}, so read before you edit, and keep them.",
        changed.join(", ")
    ))
}

fn name_if_changed(checkouts: Checkouts<'_>, file: &FileKey) -> Option<String> {
    let (checkout, name) = file.split()?;
    let root = checkouts.roots_by_id().ok()?.remove(&checkout.parse::<Id>().ok()?)?;
    let (root, path) = locate(&root, &LockPath::parse(name).ok()?)?;
    let is_clean = Git::at(root)
        .uncommitted_files(&[path])
        .is_ok_and(|changed| changed.is_empty());
    (!is_clean).then(|| mention(name))
}

/// Lists the locks on a file in this checkout, unless the owner at `own_path` or an ancestor holds them.
pub(super) async fn list_blockers(store: &Store, own_path: &str, checkout: &Id, path: &LockPath) -> Result<Vec<Lock>> {
    let overlapping = store.locks().around(path).await?;
    let locks = overlapping.into_iter().flat_map(|(_, state)| state.holders);

    let blockers = locks.filter(|lock| !own_path.starts_with(&lock.owner) && !is_in_other_checkout(lock, checkout));
    Ok(blockers.collect())
}
