//! Remembers the files that an agent was refused, and tells it when they're free.

use std::collections::BTreeSet;
use std::path::Path;

use agentcoord::Store;
use agentcoord::core::boxed;
use agentcoord::core::ids::Id;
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
    // A set, because the same path may have become free in several checkouts.
    let mut freed_paths = BTreeSet::new();

    for file in &refused_files {
        if let Some((checkout, path)) = file.split()
            && is_free(&store, &own_path, &checkout.parse()?, &LockPath::parse(path)?).await?
        {
            freed_files.push(file);
            freed_paths.insert(mention(path));
        }
    }
    if freed_files.is_empty() {
        return Ok(None);
    }

    state.update(|state| state.refused_files.retain(|file| !freed_files.contains(&file)));

    let paths = Vec::from_iter(freed_paths).join(", ");
    Ok(Some(format!(
        "Files you were blocked from editing are now free: {paths}"
    )))
}

/// Whether nobody but the owner at `own_path` and its ancestors holds the file in this checkout.
async fn is_free(store: &Store, own_path: &str, checkout: &Id, path: &LockPath) -> Result<bool> {
    let overlapping = store.locks().around(path).await?;
    let mut locks = overlapping.into_iter().flat_map(|(_, state)| state.holders);

    Ok(locks.all(|lock| own_path.starts_with(&lock.owner) || is_in_other_checkout(&lock, checkout)))
}
