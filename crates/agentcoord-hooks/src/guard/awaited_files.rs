//! Keeps track of the files that an agent is waiting for, and makes sure that their holders know.

use std::path::Path;

use agentcoord::core::boxed;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::LockPath;
use agentcoord_git::CommitId;

use super::committed::{CommittedLocks, Heads};
use super::refused_files::list_blockers;
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::state::conversation::FileKey;
use crate::state::session::{AwaitedFile, SessionState, WantedFile, session_file};

/// Starts to wait for files that the agent was just refused. Returns whether they'll wake it.
#[boxed]
pub(super) async fn await_files(
    agent: &Agent,
    state_dir: &Path,
    root: &Path,
    checkout: &Id,
    paths: &[LockPath],
) -> Result<bool> {
    for path in paths {
        let file = AwaitedFile {
            root: root.to_owned(),
            checkout: checkout.clone(),
            path: path.clone(),
        };
        agent
            .file
            .update(|session| session.awaited_files.insert(FileKey::new(checkout, path), file.clone()));
        ask_holders(agent, state_dir, &file).await?;
    }
    Ok(agent.file.read().will_be_woken())
}

/// Lists the awaited files that are free, for whatever reason.
#[boxed]
pub(crate) async fn list_free_files(agent: &Agent, state_dir: &Path) -> Result<Vec<FileKey>> {
    let awaited = agent.file.read().awaited_files;
    if awaited.is_empty() {
        return Ok(Vec::new());
    }

    let paths: Vec<LockPath> = awaited.values().map(|file| file.path.clone()).collect();
    CommittedLocks::new(&agent.connection, state_dir)
        .release_overlapping(&paths)
        .await?;
    agent.evict_dead_agents().await?;

    let mut free = Vec::new();
    for (key, file) in awaited {
        // It may have changed hands.
        if !ask_holders(agent, state_dir, &file).await? {
            free.push(key);
        }
    }
    Ok(free)
}

/// Reads what's checked out where the awaited files are. No event reports a person's commit.
pub(crate) fn read_awaited_heads(session: &SessionState) -> Vec<Option<CommitId>> {
    let mut heads = Heads::default();
    session
        .awaited_files
        .values()
        .map(|file| heads.for_file(&file.root, &file.path))
        .collect()
}

/// Leaves a request with each of a file's holders that has hooks here. Returns whether anyone holds it.
async fn ask_holders(agent: &Agent, state_dir: &Path, file: &AwaitedFile) -> Result<bool> {
    let store = agent.store().await?;
    let blockers = list_blockers(&store, &agent.owner_path(&store).await?, &file.checkout, &file.path).await?;

    for lock in &blockers {
        let holder = session_file(state_dir, &lock.session);
        let request = WantedFile {
            file: file.clone(),
            lock: lock.number,
            waiter_name: agent.name.clone(),
            waiter_session: agent.owner.session.clone(),
            mentions: 0,
        };
        if holder.path().exists() {
            holder.update(|session| {
                let is_same = |known: &WantedFile| {
                    WantedFile {
                        mentions: 0,
                        ..known.clone()
                    } == request
                };
                if !session.wanted_files.iter().any(is_same) {
                    session.wanted_files.push(request);
                }
            });
        }
    }
    Ok(!blockers.is_empty())
}
