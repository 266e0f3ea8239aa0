//! Finds out when a refused file is worth waking an agent for, which is once it's committed or handed over.
//!
//! It isn't enough for the file to be free. A lock also ends when it expires or its holder exits, and the file then still
//! has that agent's unfinished work in it.

use std::path::Path;

use agentcoord::Store;
use agentcoord::core::boxed;
use agentcoord::core::ids::{Id, Token};
use agentcoord::core::lock::{LockPath, ReleaseLock, RevokeLock};
use agentcoord::core::op::Verb;
use agentcoord::core::record::Event;
use agentcoord::core::table::Table;
use agentcoord_git::Git;
use agentcoord_history::records::reply;

use super::committed::{CommittedLocks, Heads, locate};
use super::refused_files::list_blockers;
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::state::conversation::FileKey;
use crate::state::session::AwaitedFile;

const EVENT_PAGE_SIZE: usize = 500;

/// Starts to wait for files that the agent was just refused. Returns whether they'll wake it.
#[boxed]
pub(super) async fn await_files(agent: &Agent, root: &Path, checkout: &Id, paths: &[LockPath]) -> Result<bool> {
    if !agent.is_wakeable {
        return Ok(false);
    }
    let store = agent.store().await?;
    let own_path = agent.owner_path(&store).await?;
    let checked_up_to = store.state().await?.csn;
    let mut heads = Heads::default();

    for path in paths {
        let file = AwaitedFile {
            root: root.to_owned(),
            checkout: checkout.clone(),
            path: path.clone(),
            head: heads.for_file(root, path),
            locks: list_blockers(&store, &own_path, checkout, path).await?,
            checked_up_to,
        };
        agent
            .file
            .update(|session| session.awaited_files.insert(FileKey::new(checkout, path), file));
    }
    Ok(agent.file.read().has_wakes_left())
}

/// Lists the awaited files that are free, and have been committed or handed over.
#[boxed]
pub(crate) async fn list_ready_files(agent: &Agent, state_dir: &Path) -> Result<Vec<FileKey>> {
    let awaited = agent.file.read().awaited_files;
    if awaited.is_empty() {
        return Ok(Vec::new());
    }

    let paths: Vec<LockPath> = awaited.values().map(|file| file.path.clone()).collect();
    CommittedLocks::new(&agent.connection, state_dir)
        .release_overlapping(&paths)
        .await?;

    let store = agent.store().await?;
    let own_path = agent.owner_path(&store).await?;
    let mut ready = Vec::new();

    for (key, mut file) in awaited {
        if check_file(&store, &own_path, &mut file).await? {
            ready.push(key);
        } else {
            agent.file.update(|session| {
                session.awaited_files.entry(key).and_modify(|stored| *stored = file);
            });
        }
    }
    Ok(ready)
}

/// Brings what we know about a file up to date, and returns whether it's ready.
async fn check_file(store: &Store, own_path: &str, file: &mut AwaitedFile) -> Result<bool> {
    let position = store.state().await?.csn;
    let blockers = list_blockers(store, own_path, &file.checkout, &file.path).await?;
    if !blockers.is_empty() {
        file.locks = blockers;
        file.checked_up_to = position;
        return Ok(false);
    }

    loop {
        let events = store.events(file.checked_up_to, EVENT_PAGE_SIZE).await?;
        for event in &events {
            file.locks.retain(|lock| !hands_over(event, *lock, &file.path));
            file.checked_up_to = event.csn;
        }
        if events.len() < EVENT_PAGE_SIZE {
            return Ok(file.locks.is_empty() || check_for_commit(file)?);
        }
    }
}

/// Whether an event took `path` out of a lock on purpose. Any event may also end the locks that have expired.
fn hands_over(event: &Event, lock: Token, path: &LockPath) -> bool {
    let key = lock.to_string();
    if !event
        .images
        .iter()
        .any(|image| image.table == Table::Lock && image.key == key)
    {
        return false;
    }

    match event.verb.as_str() {
        ReleaseLock::NAME => {
            reply::<ReleaseLock>(event).is_some_and(|released| released.paths.iter().any(|other| other.overlaps(path)))
        }
        RevokeLock::NAME => reply::<RevokeLock>(event).is_some(),
        _ => false,
    }
}

/// Whether all changes to a file have been committed since the last check. Git only runs if `HEAD` has moved.
fn check_for_commit(file: &mut AwaitedFile) -> Result<bool> {
    let head = Heads::default().for_file(&file.root, &file.path);
    let Some(((root, path), head)) = locate(&file.root, &file.path).zip(head) else {
        return Ok(false);
    };

    let git = Git::at(root);
    let paths = [path];
    let committed = match file.head.replace(head.clone()) {
        Some(base) if base == head => return Ok(false),
        Some(base) => git.diff_trees(&base, &head, &paths)?,
        None => git.diff_trees(git.empty_tree()?, &head, &paths)?,
    };
    Ok(!committed.is_empty() && git.uncommitted_files(&paths)?.is_empty())
}
