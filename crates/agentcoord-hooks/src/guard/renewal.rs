//! Keeps the locks that hooks have taken alive for as long as their agent is active.
//!
//! Explicit locks are left alone: they last as long as the agent asked for.

use std::time::Duration;

use agentcoord::backend::Connection;
use agentcoord::core::lock::{Lock, LockPath, ReleaseLock, RenewLock};
use agentcoord::core::op::Actor;
use agentcoord::{Error, Noun};
use agentcoord_util::duration::now_millis;

use crate::context::agent::Agent;
use crate::context::error::Result;

/// How long a file stays locked after the agent's last action.
pub(crate) const LOCK_TTL_MS: u64 = 600_000;
pub(crate) const LOCK_TTL: Duration = Duration::from_millis(LOCK_TTL_MS);

/// A lock is only renewed once it's this old. Most events come seconds apart, and this saves them a write.
const RENEW_AFTER_MS: u64 = 60_000;

/// Whether any lock had to be renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Renewal {
    Renewed,
    NotDue,
}

/// Renews the file locks that are due. Directories are released instead, because they're only locked while a
/// command is changing them.
pub(crate) async fn renew_locks(agent: &Agent, locks: &[Lock]) -> Result<Renewal> {
    let actor = agent.actor();
    let mut renewal = Renewal::NotDue;

    for lock in locks.iter().filter(|lock| lock.checkout.is_some()) {
        match renew_files_and_release_directories(&agent.connection, &actor, lock).await {
            Ok(Renewal::Renewed) => renewal = Renewal::Renewed,
            // A stale lock has expired or been revoked since it was listed.
            Ok(Renewal::NotDue) | Err(Error::Stale { noun: Noun::Lock, .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(renewal)
}

/// Renews all of the agent's hook locks, including directories, for a command that hasn't started yet.
pub(crate) async fn renew_locks_while_waiting(agent: &Agent) -> Result<()> {
    let locks = agent.held_locks(&agent.store().await?).await?;

    for lock in locks.iter().filter(|lock| lock.checkout.is_some()) {
        agent.connection.run(&agent.actor(), renewal_request(lock)).await?;
    }
    Ok(())
}

async fn renew_files_and_release_directories(
    connection: &Connection,
    actor: &Actor,
    lock: &Lock,
) -> Result<Renewal, Error> {
    let (directories, files): (Vec<_>, Vec<_>) = lock.paths.iter().cloned().partition(LockPath::is_subtree);

    // A request without paths would release the whole lock.
    if !directories.is_empty() {
        let release = ReleaseLock {
            number: lock.number,
            paths: directories,
        };
        connection.run(actor, release).await?;
    }

    let due_before = now_millis() + LOCK_TTL_MS - RENEW_AFTER_MS;
    let is_due = lock.deadline_at.is_some_and(|deadline| deadline < due_before);
    if files.is_empty() || !is_due {
        return Ok(Renewal::NotDue);
    }

    connection.run(actor, renewal_request(lock)).await?;
    Ok(Renewal::Renewed)
}

fn renewal_request(lock: &Lock) -> RenewLock {
    RenewLock {
        number: lock.number,
        ttl: Some(LOCK_TTL_MS),
    }
}
