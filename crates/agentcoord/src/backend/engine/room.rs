//! Makes room on a Redis server that's short of memory, by deleting its oldest events and finished tasks' streams. If
//! an upgrade has left the old data behind, that goes first.
//!
//! Only the copy of the event log in Redis is touched. If SQLite may take over, it gets the events first.

use std::sync::Once;

use agentcoord_core::engine::Engine;
use agentcoord_core::ids::Csn;
use agentcoord_core::op::decode;
use agentcoord_core::record::Event;
use agentcoord_core::time::WallMs;
use agentcoord_core::{Error, Result, boxed};
use agentcoord_redis::RedisEngine;

use super::Opened;
use crate::backend::failover::replicate;
use crate::backend::host::{Host, missing_mode_error};

/// The share of its memory above which a server counts as nearly full.
const NEARLY_FULL_PERCENT: u64 = 80;
/// The newest events always stay, so that followers keep working on a server that other data has filled.
const MIN_KEPT_EVENTS: u64 = 500;
/// How long readers get to catch up with a finished task's stream, unless the server is refusing writes.
const STREAM_GRACE_MS: u64 = 60_000;

/// Why the server's memory is being checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    Routine,
    /// The server has just refused a write for lack of memory.
    Refusal,
}

impl Opened {
    /// Returns the error that a write would get, if this backend is a Redis server that refuses new content.
    pub(crate) async fn find_write_error(&self) -> Option<Error> {
        self.redis.as_ref()?.check_writable().await.err()
    }

    /// Returns whether this backend is a shared Redis server that may evict the workspace's keys.
    pub(crate) async fn may_be_evicted(&self) -> Result<bool> {
        match &self.redis {
            Some(redis) if !self.serving.protected => Ok(redis.memory().await?.evicts),
            _ => Ok(false),
        }
    }

    /// Trims the event log and the streams if Redis is nearly full, and returns true if that wasn't enough.
    #[boxed]
    pub(crate) async fn make_room(&self, host: &Host, occasion: Occasion) -> bool {
        let Some(redis) = &self.redis else { return false };

        trim_until_there_is_room(host, redis, occasion)
            .await
            .unwrap_or_else(|error| {
                // The next check will try again.
                tracing::debug!(%error, "could not make room in Redis");
                false
            })
    }
}

async fn trim_until_there_is_room(host: &Host, redis: &RedisEngine, occasion: Occasion) -> Result<bool> {
    static ANNOUNCEMENT: Once = Once::new();

    // If a server hides its memory or its limit, its refusal is all that we have to go by.
    let mut needs_room = is_nearly_full(redis).await?.unwrap_or(occasion == Occasion::Refusal);

    if needs_room && redis.delete_earlier_generation().await? {
        tracing::warn!(
            "{} is short of memory, so the copy of the workspace from before its upgrade has been deleted",
            host.redacted_url()
        );
        // Redis frees large keys in the background, so the next check will see whether that was enough.
        return Ok(false);
    }

    while needs_room {
        let events = trim_oldest_quarter(host, redis).await?;
        let streams = redis
            .trim_streams(find_stream_cutoff(redis, events > 0, occasion).await?)
            .await?;
        if events + streams == 0 {
            break;
        }

        ANNOUNCEMENT.call_once(|| {
            tracing::warn!(
                "{} is short of memory, so old events and finished tasks' streams will be deleted as needed; `log` and \
                 `report` may not go back as far, but tasks and the audit log are not affected",
                host.redacted_url()
            );
        });
        needs_room = is_nearly_full(redis).await? == Some(true);
    }
    Ok(needs_room)
}

/// Returns the time by which a task has to have finished for its stream to be deleted. A stream lasts as long as its
/// task's events, until the log can't get any shorter.
async fn find_stream_cutoff(redis: &RedisEngine, has_log_shrunk: bool, occasion: Occasion) -> Result<WallMs> {
    let (oldest, (state, _)) = tokio::try_join!(redis.read_log(Csn(0), 1), redis.state())?;
    let latest = match occasion {
        Occasion::Routine => state.clock.wall.saturating_sub(STREAM_GRACE_MS),
        Occasion::Refusal => state.clock.wall,
    };

    Ok(match oldest.first() {
        Some(oldest) if has_log_shrunk => latest.min(decode::<Event>(&oldest.event, "event")?.at),
        _ => latest,
    })
}

/// Returns `None` if there's no way to tell.
async fn is_nearly_full(redis: &RedisEngine) -> Result<Option<bool>> {
    static WARNING: Once = Once::new();

    let memory = redis.memory().await?;
    let Some(limit) = memory.limit else { return Ok(None) };
    if memory.used.is_none() {
        WARNING.call_once(|| tracing::warn!("`maxmemory` in the Redis URL has no effect without `INFO memory`"));
    }
    Ok(memory.used.map(|used| used > limit / 100 * NEARLY_FULL_PERCENT))
}

/// Returns how many events it deleted.
async fn trim_oldest_quarter(host: &Host, redis: &RedisEngine) -> Result<u64> {
    let (oldest, (state, _)) = tokio::try_join!(redis.read_log(Csn(0), 1), redis.state())?;
    let Some(oldest) = oldest.first() else { return Ok(0) };

    let length = (state.csn.0 + 1).saturating_sub(oldest.csn.0);
    let surplus = length.saturating_sub(MIN_KEPT_EVENTS).min(length / 4);
    let row = host.namespace().mode_row()?.ok_or_else(missing_mode_error)?;
    // An incomplete replica is filled from a snapshot, and then needs the events that followed it.
    let is_replica_filling = row.right_to_take_over && !row.is_journaled();
    if surplus == 0 || row.epoch != redis.epoch() || is_replica_filling {
        return Ok(0);
    }

    let mut last = Csn(oldest.csn.0 + surplus - 1);
    if row.is_journaled() {
        last = replicate::copy_before_trimming(host, redis, last).await?;
    }
    redis.trim_events(last).await
}
