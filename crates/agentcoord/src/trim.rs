//! Trims the event log on request, wherever the workspace has a copy of it.
//!
//! This isn't a verb, because it changes no record, and because only this host knows what its replica still needs.

use agentcoord_core::history::PruneHistory;
use agentcoord_core::ids::Csn;
use agentcoord_core::mode::{ModeEngine, ModeRow};
use agentcoord_core::{Error, Result, Store, boxed};
use agentcoord_fs::sessions::LeaderLock;
use agentcoord_redis::Meta;

use crate::connection::Connection;
use crate::failover::{replicate, resync};
use crate::host::{Host, missing_mode_error};

impl Connection {
    /// Deletes the events that exceed the age or count limit, and returns how many there were. Streams that haven't
    /// delivered them yet report a [gap](crate::StreamItem::Gap).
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

    // Read the row first, so that Redis refuses a position that was found in a later epoch.
    let row = host.namespace().mode_row()?.ok_or_else(missing_mode_error)?;
    let last = find_last_expired(&store, limits).await?;

    match row.engine {
        ModeEngine::Files => {
            if let Err(error) = trim_abandoned_redis(host, &row, last).await {
                // SQLite is usually active because Redis is down, and a failback deletes that log anyway.
                tracing::debug!(%error, "could not trim the event log that was left in Redis");
            }
            trim_sqlite(host, last).await
        }
        ModeEngine::Redis if row.is_journaled() => {
            replicate::advance_to(host, &host.redis_engine(&row)?, Csn(last.0 + 1)).await?;
            let last = last.min(Csn(host.namespace().csn()?.0.saturating_sub(1)));

            // Both have the same events, but either may go back further.
            let in_redis = trim_redis(host, &expected_meta(&row), last).await?;
            Ok(in_redis.max(trim_sqlite(host, last).await?))
        }
        ModeEngine::Redis if row.right_to_take_over => Err(Error::unavailable(
            "the event log can't be trimmed until the workspace has been copied to SQLite, its fallback; try again \
             once `agentcoord store` shows that it's protected",
        )),
        ModeEngine::Redis => trim_redis(host, &expected_meta(&row), last).await,
    }
}

/// Finds the last event that exceeds a limit, by bisecting the log.
async fn find_last_expired(store: &Store, limits: PruneHistory) -> Result<Csn> {
    let state = store.state().await?;
    let expired_by = state.clock.sure.saturating_sub(limits.older_than);

    // The newest event always stays, because it's what shows a follower that it has missed the others.
    let mut kept = state.csn.0;
    let mut expired = kept.saturating_sub(limits.keep.max(1));

    while expired + 1 < kept {
        let middle = expired.midpoint(kept);
        let events = store.events(Csn(middle - 1), 1).await?;

        if events.first().is_some_and(|event| event.at <= expired_by) {
            expired = middle;
        } else {
            kept = middle;
        }
    }
    Ok(Csn(expired))
}

/// Trims the log that a failover left in Redis. If that's what filled the server, there's otherwise no room to return.
async fn trim_abandoned_redis(host: &Host, row: &ModeRow, last: Csn) -> Result<()> {
    let (Some(owner), Some(instance)) = (&row.owner, &row.instance) else {
        return Ok(());
    };

    if let Some(meta) = host.probe_primary().await?.meta
        && meta.owner == owner.as_str()
        && meta.instance == *instance
        && meta.epoch < row.epoch
    {
        trim_redis(host, &meta, last).await?;
    }
    Ok(())
}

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
