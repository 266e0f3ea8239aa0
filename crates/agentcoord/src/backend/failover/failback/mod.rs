//! Failback: the switch back to Redis, once it is healthy again.
//!
//! Most of the state is copied while SQLite is still active. Then SQLite is closed, the remaining changes are copied,
//! and Redis is opened. If any step before that fails, SQLite stays active, in a later epoch.

mod copy;
pub(crate) mod timing;

use agentcoord_core::engine::EngineKind;
use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::mode::{Goal, ModeRow};
use agentcoord_core::record::SCHEMA;
use agentcoord_core::{Result, boxed, failpoint};
use agentcoord_fs::RedisHealth;
use agentcoord_fs::upgrade::has_left_redis_to_convert;
use agentcoord_redis::{FailbackWriter, Meta, ProbeResult, is_out_of_memory};

use super::Switched;
use crate::backend::failover::mode::{self, foreign_namespace_error, may_fail_back};
use crate::backend::host::{Host, clones, missing_mode_error};
use copy::StateCopy;

/// SQLite is closed once fewer than this many events are left to copy.
const MAX_BACKLOG: usize = 100;
/// After this many rounds of catching up, SQLite is closed regardless.
const MAX_CATCH_UP_ROUNDS: usize = 50;
/// How many past events are copied along with the state, if there's room.
const COPIED_EVENTS: u64 = 5_000;
const ALL_EVENTS: u64 = u64::MAX;

/// Copies everything back to Redis while agents keep working, then switches to it.
///
/// # Errors
/// `Unavailable` if the failback fails, in which case SQLite stays active. `Refused` if Redis holds another workspace's
/// state, or a newer state of this one.
#[boxed]
pub(crate) async fn fail_back(host: &Host) -> Result<Switched> {
    let row = host.namespace().mode_row()?.ok_or_else(missing_mode_error)?;
    // An upgrade isn't an outage, so it only shortens the history if it has to.
    let is_upgrade = has_left_redis_to_convert(&row);
    let (preferred, shorter): (u64, &[u64]) = if is_upgrade {
        (ALL_EVENTS, &[ALL_EVENTS, COPIED_EVENTS, 1])
    } else {
        (COPIED_EVENTS, &[1])
    };

    let mut outcome = attempt(host, preferred).await;
    for &past_events in shorter {
        if !outcome.as_ref().is_err_and(is_out_of_memory) {
            break;
        }

        // Redis has to hold its old data and the copy at once. SQLite has all the events, so neither needs its log.
        let row = host.namespace().mode_row()?.ok_or_else(missing_mode_error)?;
        trim_abandoned_redis(host, &row, host.namespace().csn()?).await?;
        outcome = attempt(host, past_events).await;

        if is_upgrade && past_events < ALL_EVENTS && outcome.is_ok() {
            tracing::warn!(
                "{} is short of memory, so the oldest events have been left out; `log` and `report` may not go back \
                 as far, but tasks and the audit log are not affected",
                host.redacted_url()
            );
        }
    }
    outcome
}

#[boxed]
async fn attempt(host: &Host, past_events: u64) -> Result<Switched> {
    let row = host.namespace().mode_row()?.ok_or_else(missing_mode_error)?;
    if row.instance.is_none() {
        clones::register(host).await?;
    }

    // Check before copying, so as not to fill a Redis that this workspace mustn't use.
    let server = host.probe().await?.into_server_info()?;
    if !may_fail_back(host, &row, &server) {
        return Err(foreign_namespace_error(host));
    }
    mode::ensure_safe_to_create(host, Some(&row), &server)?;

    let mut copy = StateCopy::begin(host, past_events).await?;
    let unconverted = server
        .meta
        .filter(|meta| meta.schema < SCHEMA && has_left_redis_to_convert(&row));
    let new_row = match copy_and_switch(host, row.epoch, unconverted, &mut copy).await {
        Ok(row) => row,
        Err(error) => {
            // Once the copy is complete, Redis may be using it despite the error, so it stays until the next failback.
            if !copy.is_complete {
                copy.discard().await;
            }
            return Err(error);
        }
    };

    if let Err(error) = RedisHealth::clear(host.namespace()) {
        // The switch has succeeded. At worst, the next one comes early.
        tracing::debug!(%error, "could not clear the record of Redis's health");
    }
    delete_old_generations(host, &copy.writer, new_row.epoch).await;
    Ok(Switched {
        from: EngineKind::Sqlite,
        to: EngineKind::Redis,
        epoch: new_row.epoch,
        records: copy.records,
    })
}

/// Copies everything while SQLite is active, then the last changes while neither backend is. If the workspace only
/// left Redis to be converted, `unconverted` describes what it left there.
async fn copy_and_switch(
    host: &Host,
    start_epoch: Epoch,
    unconverted: Option<Meta>,
    copy: &mut StateCopy,
) -> Result<ModeRow> {
    // The tasks' streams aren't replicated, so SQLite doesn't have them.
    if let Some(meta) = unconverted {
        copy.writer.copy_streams(&meta.generation).await?;
    }

    copy.copy_all().await?;
    for _ in 0..MAX_CATCH_UP_ROUNDS {
        if copy.catch_up().await? < MAX_BACKLOG {
            break;
        }
    }
    failpoint::reached("failback/copied");

    let lock = host.lock_mode().await?;
    // The copy is refused if the epoch has changed, since the state may have moved to Redis and back by then.
    let goal = Goal::UseRedis(start_epoch, copy.generation);
    mode::reach_goal_with_copy(host, &lock, goal, Box::pin(copy.finish())).await
}

/// Trims the log that a failover left in Redis. If that log has filled the server, the workspace needs the room before
/// it can return there.
pub(crate) async fn trim_abandoned_redis(host: &Host, row: &ModeRow, last: Csn) -> Result<()> {
    let (Some(owner), Some(instance)) = (&row.owner, &row.instance) else {
        return Ok(());
    };

    let Some(meta) = host.probe_primary().await?.meta else {
        return Ok(());
    };

    // Leave the data alone unless it's this workspace's own, from before the failover.
    let is_ours = meta.owner == owner.as_str() && meta.instance == *instance;
    if is_ours && meta.epoch < row.epoch {
        agentcoord_redis::trim_events(
            &host.url()?,
            host.namespace().name(),
            &meta,
            last,
            host.copy_deadlines(),
        )
        .await?;
    }
    Ok(())
}

/// Returns whether Redis is healthy and its contents may be replaced with the state in SQLite.
async fn is_redis_ready(host: &Host, row: &ModeRow) -> Result<bool> {
    Ok(matches!(host.probe().await?, ProbeResult::Ready(server) if may_fail_back(host, row, &server)))
}

/// Deletes what earlier switches left behind in Redis. This runs after the mode lock has been released.
async fn delete_old_generations(host: &Host, writer: &FailbackWriter, epoch: Epoch) {
    // No other generation can become valid during this epoch. A failback that lost the race to this one may still be
    // writing to its generation, but the next failback will clean that up.
    let is_epoch_current = || Ok(host.namespace().mode_row()?.is_some_and(|row| row.epoch == epoch));
    if let Err(error) = writer.delete_other_generations(is_epoch_current).await {
        tracing::debug!(%error, "could not delete leftovers of earlier switches from Redis");
    }
}
