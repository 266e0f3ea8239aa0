//! Refills the SQLite replica on a host that's missing data, because it joined a namespace that already had some or it
//! lost its database. Until that's done, the host may not take over.

use agentcoord_core::ids::Csn;
use agentcoord_core::mode::{Goal, ModeEngine, ModeRow, next_epoch};
use agentcoord_core::{Result, boxed};
use agentcoord_fs::Replica;

use super::replicate;
use crate::backend::failover::mode;
use crate::backend::host::{Host, missing_mode_error};

/// A position beyond the end of any log.
const END_OF_LOG: Csn = Csn(u64::MAX);

/// Copies everything that SQLite is missing from Redis, after which this host may take over.
///
/// Most of the data is copied while Redis is active. The rest is copied after raising the epoch, while no process is
/// writing.
///
/// # Errors
/// `Unavailable` on failure. Redis stays active, usually in the same epoch.
#[boxed]
pub(crate) async fn resync(host: &Host) -> Result<()> {
    let row = host.namespace().mode_row()?.ok_or_else(missing_mode_error)?;
    if row.engine != ModeEngine::Redis || row.is_journaled() || !row.right_to_take_over {
        return Ok(());
    }

    let url = host.url()?;
    let name = host.namespace().name();
    let generation = row.generation.to_string();
    let snapshot = agentcoord_redis::read_snapshot(&url, name, &generation, host.copy_deadlines()).await?;
    let mut replica = Replica::open(host.namespace(), host.config().durability)?;

    // Do this before raising the epoch, so that a full disk can't stop the agents, which carry on in Redis.
    replica.load_snapshot(row.epoch, snapshot)?;
    let replica = replicate::apply_log(host, replica, &host.redis_engine(&row)?, row.epoch, END_OF_LOG).await?;

    let next = ModeRow {
        epoch: next_epoch(row.epoch),
        ..row.clone()
    };
    let copy_rest = async {
        replicate::apply_log(host, replica, &host.redis_engine(&next)?, row.epoch, END_OF_LOG).await?;
        Ok(())
    };

    let lock = host.lock_mode().await?;
    mode::reach_goal_with_copy(host, &lock, Goal::Protect(row.epoch), Box::pin(copy_rest)).await?;
    Ok(())
}
