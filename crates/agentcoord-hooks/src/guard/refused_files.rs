//! Remembers the files that an agent was refused, and tells it when they're free.

use std::collections::BTreeSet;
use std::path::Path;

use agentcoord::Store;
use agentcoord::core::boxed;
use agentcoord::core::ids::{Id, Token};
use agentcoord::core::lock::LockPath;
use agentcoord_util::escape::mention;

use super::committed::CommittedLocks;
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::context::is_in_other_checkout;
use crate::state::conversation::{FileKey, StateFile};

pub(super) fn remember_refused_files(state: &StateFile, checkout: &Id, paths: &[LockPath]) {
    let files = paths.iter().map(|path| FileKey::new(checkout, path));
    state.update(|state| state.refused_files.extend(files));
}

/// Names the refused files that have become free, and forgets them.
#[boxed]
pub(crate) async fn announce_freed_files(agent: &Agent, state: &StateFile, state_dir: &Path) -> Result<Option<String>> {
    let refused_files = state.read().refused_files;
    if refused_files.is_empty() {
        return Ok(None);
    }

    let refused_paths: Vec<LockPath> = refused_files
        .iter()
        .filter_map(FileKey::split)
        .map(|(_, path)| LockPath::parse(path))
        .collect::<Result<_, _>>()?;
    CommittedLocks::new(&agent.connection, state_dir)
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
    Ok(announce_files(agent, state, &freed_files))
}

/// Says that these files are free, and stops waiting for them.
pub(crate) fn announce_files(agent: &Agent, state: &StateFile, files: &[FileKey]) -> Option<String> {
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
    Some(format!("Files you were blocked from editing are now free: {paths}"))
}

/// Lists the locks on a file in this checkout, unless the owner at `own_path` or an ancestor holds them.
pub(super) async fn list_blockers(
    store: &Store,
    own_path: &str,
    checkout: &Id,
    path: &LockPath,
) -> Result<BTreeSet<Token>> {
    let overlapping = store.locks().around(path).await?;
    let locks = overlapping.into_iter().flat_map(|(_, state)| state.holders);

    let blockers = locks.filter(|lock| !own_path.starts_with(&lock.owner) && !is_in_other_checkout(lock, checkout));
    Ok(blockers.map(|lock| lock.number).collect())
}
