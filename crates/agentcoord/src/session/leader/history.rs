//! Seals the audit log in the background, and does the leader's sealing and pruning on the side for hooks and servers,
//! which have no session of their own and so never become the leader.

use std::time::{Duration, Instant};

use agentcoord_core::op::Actor;
use agentcoord_core::time::WallMs;
use agentcoord_core::{Result, boxed, limits};
use agentcoord_fs::sessions::LeaderLock;
use agentcoord_util::duration;
use serde::{Deserialize, Serialize};

use super::retention;
use crate::audit;
use crate::backend::connection::Connection;
use crate::backend::engine::room::Occasion;
use crate::backend::state_file::CacheFile;

/// The longest time between two prunes.
const MAX_PRUNE_INTERVAL: Duration = Duration::from_secs(60);
/// The time between two rounds of upkeep when there's no leader.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);
/// After this long, a round starts no further prune transactions. Somebody may be waiting for the hook's response.
const UPKEEP_BUDGET: Duration = Duration::from_millis(50);
/// After this long, a round is abandoned.
const UPKEEP_TIMEOUT: Duration = Duration::from_secs(1);
/// The most audit entries that are sealed in one go.
const MAX_SEALED: u64 = 16 * limits::SEAL_RUN;

/// Returns the time between two prunes, unless the last one left work to do.
pub(super) fn prune_interval(connection: &Connection) -> Duration {
    // A short retention shouldn't have to wait for the next minute.
    let retention = Duration::from_millis(connection.config().retention.older_than);
    retention.clamp(UPKEEP_INTERVAL, MAX_PRUNE_INTERVAL)
}

/// Runs one transaction of a prune. Returns whether there's more to delete.
async fn prune_batch(connection: &Connection) -> Result<bool> {
    let retention = retention::longest_limits(connection)?;
    Ok(connection.run(&Actor::System, retention).await?.more)
}

/// Seals a batch of audit entries. Returns whether there are more.
pub(super) async fn seal_batch(connection: &Connection) -> bool {
    let sealed = audit::seal(connection, MAX_SEALED).await;
    let sealed = sealed.inspect_err(|error| tracing::warn!(%error, "could not seal the audit log"));
    sealed.is_ok_and(|extent| extent.sealed < extent.entries)
}

/// When a process on this host last stood in for the leader.
#[derive(Default, Serialize, Deserialize)]
struct Schedule {
    sealed_at: WallMs,
    pruned_at: WallMs,
}

/// Whether `interval` has passed since `last`, in which case it starts again.
fn take_if_due(last: &mut WallMs, interval: Duration) -> bool {
    let now = duration::now_millis();

    // A clock that was set back mustn't stop the upkeep.
    let is_due = now.abs_diff(*last) >= duration::millis(interval);
    if is_due {
        *last = now;
    }
    is_due
}

#[doc(hidden)]
impl Connection {
    /// Seals the audit log and prunes some history, if that's due and this host has no leader to do it.
    ///
    /// Most calls only check two local files. A failure is logged, and a later call tries again.
    pub async fn upkeep(&self) {
        match tokio::time::timeout(UPKEEP_TIMEOUT, stand_in_for_leader(self)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::debug!(%error, "upkeep failed"),
            Err(_) => tracing::debug!("upkeep timed out"),
        }
    }
}

#[boxed]
async fn stand_in_for_leader(connection: &Connection) -> Result<()> {
    let namespace = connection.host().namespace();
    let Some(_leadership) = LeaderLock::try_take(namespace) else {
        return Ok(());
    };

    let schedule_file = CacheFile::<Schedule>::new(namespace.upkeep_file());
    let (should_seal, should_prune) = schedule_file.update(|last| {
        (
            take_if_due(&mut last.sealed_at, UPKEEP_INTERVAL),
            take_if_due(&mut last.pruned_at, prune_interval(connection)),
        )
    });

    if should_seal {
        let state = connection.store().await?.state().await?;
        if state.sealed < state.audit {
            seal_batch(connection).await;
        }
    }

    if !should_prune {
        return Ok(());
    }

    let opened = connection.opened().await?;
    opened.make_room(connection.host(), Occasion::Routine).await;

    let started = Instant::now();
    while prune_batch(connection).await? {
        if started.elapsed() >= UPKEEP_BUDGET {
            // Make the prune due again, so that the next call carries on.
            schedule_file.update(|last| last.pruned_at = 0);
            break;
        }
    }
    Ok(())
}
