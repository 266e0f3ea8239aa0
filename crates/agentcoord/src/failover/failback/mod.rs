//! Failback: the switch back to Redis, once it is healthy again.
//!
//! Most of the state is copied while the files serve. Then the files are closed, the remaining changes are copied, and
//! Redis is opened. If a step before that fails, the files go on serving in a later epoch.

mod copy;
pub(crate) mod timing;

use agentcoord_core::engine::EngineKind;
use agentcoord_core::ids::Epoch;
use agentcoord_core::mode::{Goal, ModeRow};
use agentcoord_core::{Result, boxed, failpoint};
use agentcoord_redis::{FailbackWriter, ProbeResult};

use super::Switched;
use crate::host::{Host, clones, mode_is_gone};
use crate::mode::{self, may_fail_back, not_ours};
use copy::StateCopy;

/// The files are closed when fewer events than this are left to copy.
const FEW: usize = 100;
/// Rounds of catching up before the files are closed in any case.
const ROUNDS: usize = 50;

/// Copies everything back to Redis while agents work, and switches to it.
///
/// # Errors
/// `Unavailable` when the failback has failed; the files go on serving. `Refused` when Redis holds the state of
/// another workspace, or a later one.
#[boxed]
pub(crate) async fn fail_back(host: &Host) -> Result<Switched> {
    let row = host.namespace().row()?.ok_or_else(mode_is_gone)?;
    if row.instance.is_none() {
        clones::settle(host).await?;
    }
    // Before the copy, which would fill a Redis that this workspace must not use.
    if !may_fail_back(host, &row, &host.primary().await?) {
        return Err(not_ours(host));
    }
    let mut copy = StateCopy::begin(host).await?;
    let arrived = match carry_over(host, row.epoch, &mut copy).await {
        Ok(arrived) => arrived,
        Err(error) => {
            // Once all was copied, an error does not tell whether Redis serves the copy. It stays until the next
            // failback.
            if !copy.is_whole {
                copy.undo().await;
            }
            return Err(error);
        }
    };
    sweep(host, &copy.writer, arrived.epoch).await;
    let (from, to) = (EngineKind::Files, EngineKind::Redis);
    Ok(Switched {
        from,
        to,
        epoch: arrived.epoch,
        records: copy.records,
    })
}

/// Copies everything while the files serve, and the last changes while no engine does.
async fn carry_over(host: &Host, begun_in: Epoch, copy: &mut StateCopy) -> Result<ModeRow> {
    copy.everything().await?;
    for _ in 0..ROUNDS {
        if copy.catch_up().await? < FEW {
            break;
        }
    }
    failpoint::reached("failback/copied");
    let lock = host.lock_mode().await?;
    // In another epoch, the copy would be refused: the state may have been in Redis and back since.
    let goal = Goal::UseRedis(begun_in, copy.generation);
    mode::reach_with_copy(host, &lock, goal, Box::pin(copy.rest())).await
}

/// Returns whether Redis is healthy, and the state of the files may replace what it holds.
async fn is_ready(host: &Host, row: &ModeRow) -> Result<bool> {
    Ok(matches!(host.probe().await?, ProbeResult::There(server) if may_fail_back(host, row, &server)))
}

/// Deletes what earlier switches have left in Redis. This runs after the mode lock was released.
async fn sweep(host: &Host, writer: &FailbackWriter, epoch: Epoch) {
    // While this epoch lasts, no other generation can become valid. A failback that lost against this one may still
    // write to its generation; the next failback deletes the rest.
    let lasts = || Ok(host.namespace().row()?.is_some_and(|row| row.epoch == epoch));
    if let Err(error) = writer.forget_others(lasts).await {
        tracing::debug!(%error, "data of earlier switches could not be deleted from Redis");
    }
}
