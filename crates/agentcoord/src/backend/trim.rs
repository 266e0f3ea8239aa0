//! Trims the event log on request, wherever the workspace has a copy of it.
//!
//! Each event has a commit sequence number ([`Csn`]). Trimming finds the number of the last expired event, and deletes
//! the log up to there: in Redis, in SQLite, or in both if SQLite is the replica that the workspace would fail over to.
//!
//! This isn't a verb, because it changes no record, and because only this host knows what its replica still needs.

use agentcoord_core::history::PruneHistory;
use agentcoord_core::ids::Csn;
use agentcoord_core::mode::{ModeEngine, ModeRow};
use agentcoord_core::{Error, Result, Store, boxed};
use agentcoord_fs::sessions::LeaderLock;
use agentcoord_redis::Meta;

use crate::backend::connection::Connection;
use crate::backend::failover::{failback, replicate, resync};
use crate::backend::host::{Host, missing_mode_error};

#[doc(hidden)]
impl Connection {
    /// Deletes the events that exceed the age or count limit, and returns how many there were. Streams that haven't
    /// delivered them yet report a [gap](crate::messaging::StreamItem::Gap).
    ///
    /// If the workspace can fall back to SQLite, the events are applied there first. The audit log isn't affected.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable, or SQLite can't be brought up to date. It's safe to retry.
    pub async fn trim_events(&self, limits: PruneHistory) -> Result<u64> {
        let mut retries = self.retry_limit();
        loop {
            match trim(self, limits).await {
                Ok(deleted) => return Ok(deleted),
                Err(error) => retries.wait_or_fail(error).await?,
            }
        }
    }
}

/// Makes one attempt to trim the log, and returns how many events it deleted.
#[boxed]
async fn trim(connection: &Connection, limits: PruneHistory) -> Result<u64> {
    let store = connection.store().await?;
    if connection.opened().await?.is_absent() {
        return Ok(0);
    }

    let host = connection.host();
    // Filling an incomplete replica is the leader's job, but there may not be one.
    if let Some(_leadership) = LeaderLock::try_take(host.namespace()) {
        resync::resync(host).await?;
    }

    // Read the mode row before searching the log. If the backend switches in between, the row's epoch is out of date,
    // so Redis refuses the request instead of deleting up to a position that was found in another log.
    let row = host.namespace().mode_row()?.ok_or_else(missing_mode_error)?;
    let last = find_last_expired(&store, limits).await?;

    match row.engine {
        ModeEngine::Sqlite => {
            if let Err(error) = failback::trim_abandoned_redis(host, &row, last).await {
                // SQLite is usually active because Redis is down, and a failback deletes that log anyway.
                tracing::debug!(%error, "could not trim the event log that was left in Redis");
            }
            trim_sqlite(host, last).await
        }
        ModeEngine::Redis if row.is_journaled() => trim_redis_and_replica(host, &row, last).await,
        // The workspace is meant to fall back to SQLite, but its replica is still incomplete.
        ModeEngine::Redis if row.right_to_take_over => Err(Error::unavailable(
            "the event log can't be trimmed until the workspace has been copied to SQLite, its fallback; try again \
             once `agentcoord store` shows that it's protected",
        )),
        // This host can't fail over, so it has no replica to wait for.
        ModeEngine::Redis => trim_redis(host, &expected_meta(&row), last).await,
    }
}

/// Finds the last event that exceeds the count limit or the age limit.
async fn find_last_expired(store: &Store, limits: PruneHistory) -> Result<Csn> {
    let state = store.state().await?;
    let newest = state.csn.0;
    let age_cutoff = state.clock.sure.saturating_sub(limits.older_than);

    // The newest event always stays, because it's what shows a follower that it has missed the others.
    let max_kept = limits.keep.max(1);

    // The count limit settles everything up to `last_expired`. Bisect the remaining events by their age.
    let mut last_expired = newest.saturating_sub(max_kept);
    let mut first_kept = newest;

    while last_expired + 1 < first_kept {
        let middle = last_expired.midpoint(first_kept);
        // This reads the one event after `middle - 1`, which is `middle` unless that has been trimmed already.
        let events = store.events(Csn(middle - 1), 1).await?;

        if events.first().is_some_and(|event| event.at <= age_cutoff) {
            last_expired = middle;
        } else {
            first_kept = middle;
        }
    }
    Ok(Csn(last_expired))
}

/// Trims the log in Redis and in its SQLite replica, without deleting an event that the replica hasn't applied.
async fn trim_redis_and_replica(host: &Host, row: &ModeRow, last_expired: Csn) -> Result<u64> {
    let last = replicate::copy_before_trimming(host, &host.redis_engine(row)?, last_expired).await?;

    let deleted_in_redis = trim_redis(host, &expected_meta(row), last).await?;
    let deleted_in_sqlite = trim_sqlite(host, last).await?;

    // These are two copies of the same events, so the counts don't add up. Either copy may have gone back further.
    Ok(deleted_in_redis.max(deleted_in_sqlite))
}

/// Describes the namespace that Redis should have according to the mode row. Redis refuses to trim any other.
fn expected_meta(row: &ModeRow) -> Meta {
    let instance = row.instance.clone().unwrap_or_default();
    let owner = row.owner.as_ref().map(ToString::to_string).unwrap_or_default();
    Meta::new(row.epoch, instance, row.generation.to_string(), owner)
}

#[boxed]
async fn trim_redis(host: &Host, meta: &Meta, last: Csn) -> Result<u64> {
    agentcoord_redis::trim_events(&host.url()?, host.namespace().name(), meta, last, host.copy_deadlines()).await
}

async fn trim_sqlite(host: &Host, last: Csn) -> Result<u64> {
    let namespace = host.namespace().clone();
    let durability = host.config().durability;
    replicate::run_blocking(move || namespace.trim_events(last, durability)).await
}
