//! Converts a namespace written by an earlier release into a new generation of keys, while no transactions are running.
//! The conversion itself is in [`agentcoord_core::formats`].
//!
//! The old generation is kept until [`delete_leftovers`]. If a process is killed midway, the namespace stays closed and
//! the next one to connect starts over.

mod lease;

use agentcoord_core::mode::next_epoch;
use agentcoord_core::record::SCHEMA_AFTER_FIRST;
use agentcoord_core::snapshot::Snapshot;
use agentcoord_core::{Error, Result, boxed, failpoint, formats};

use self::lease::{Lease, Tenure, conversion_in_progress};
use crate::config::{Deadlines, RedisUrl};
use crate::failback_writer::{FailbackWriter, new_generation};
use crate::keys::{self, Keys, STATE_FIELD};
use crate::namespace::{Meta, ServerInfo, close_namespace, reopen_namespace, server_info};
use crate::purge::delete_matching;
use crate::routing::call_server;
use crate::snapshot::read_snapshot;

const RECORDS_PER_PAGE: usize = 500;
const BLOBS_PER_PAGE: usize = 16;

/// Returns whether a namespace needs converting: it was written by an earlier release, and no machine has closed it in
/// order to move it elsewhere.
///
/// # Errors
/// `Unavailable` if the request to Redis fails.
pub async fn needs_upgrade(url: &RedisUrl, namespace: &str, meta: &Meta, deadlines: Deadlines) -> Result<bool> {
    // An interrupted conversion also leaves it closed, but with this schema number.
    if meta.closed && meta.schema != SCHEMA_AFTER_FIRST {
        return Ok(false);
    }

    let hot_key = Keys::new(namespace, &meta.generation)?.hot();
    let (state, _) =
        call_server::<Option<Vec<u8>>>(url, redis::cmd("HGET").arg(hot_key).arg(STATE_FIELD), deadlines).await?;
    Ok(state.is_some_and(|state| formats::is_earlier(&state)))
}

/// Converts a namespace to the current format in a new epoch, and returns its new meta record.
///
/// # Errors
/// `Unavailable` if another machine is converting it or Redis changed in the meantime, and `Corrupt` if a record is
/// unreadable. In both cases, the old state is left unchanged.
pub async fn upgrade(url: &RedisUrl, namespace: &str, server: &ServerInfo, deadlines: Deadlines) -> Result<Meta> {
    let Some(current) = &server.meta else {
        return Err(Error::unavailable("the namespace no longer exists in Redis"));
    };

    let lease = Lease::acquire(url, namespace, deadlines).await?;
    let result = convert(url, namespace, &server.run_id, current, &lease).await;
    lease.release().await;
    result
}

#[boxed]
async fn convert(url: &RedisUrl, namespace: &str, run_id: &str, current: &Meta, lease: &Lease) -> Result<Meta> {
    let deadlines = lease.conn.deadlines;
    tracing::warn!(
        namespace,
        "converting the workspace in Redis from the format of an earlier version"
    );

    let generation = new_generation();
    let desired = Meta {
        epoch: next_epoch(current.epoch),
        generation: generation.to_string(),
        schema: SCHEMA_AFTER_FIRST,
        closed: false,
        run: run_id.to_owned(),
        ..current.clone()
    };

    // This comes first, so that a full server refuses the conversion before the namespace is closed.
    let writer = FailbackWriter::begin(url, namespace, generation, deadlines).await?;
    // Only one attempt gets this epoch.
    let attempt = desired.epoch.0;
    let closed = close_namespace(url, namespace, &desired, attempt, deadlines).await?;
    // Another machine has closed it for its own attempt.
    if !closed.closed || closed.epoch != desired.epoch || closed.instance != desired.instance {
        return Err(conversion_in_progress());
    }
    failpoint::reached("upgrade/closed");

    let mut snapshot = read_snapshot(url, namespace, &current.generation, deadlines).await?;
    snapshot.derive()?;
    write_snapshot(&writer, &snapshot, lease).await?;
    failpoint::reached("upgrade/written");

    let opened = reopen_namespace(url, namespace, &desired, attempt, deadlines).await?;
    if opened != desired {
        return Err(conversion_in_progress());
    }
    Ok(opened)
}

/// Writes a snapshot one page at a time, renewing the lease after each. A gap in the lease does no harm, because only
/// the latest attempt can reopen the namespace.
async fn write_snapshot(writer: &FailbackWriter, snapshot: &Snapshot, lease: &Lease) -> Result<()> {
    let tables = snapshot.records.chunk_by(|a, b| a.0 == b.0);
    for page in tables.flat_map(|records| records.chunks(RECORDS_PER_PAGE)) {
        let table = page[0].0;
        let records: Vec<_> = page
            .iter()
            .map(|(_, key, bytes)| (key.clone(), bytes.to_vec()))
            .collect();
        writer.write_records(table, &records).await?;
        lease.renew().await?;
    }

    for page in snapshot.blobs.chunks(BLOBS_PER_PAGE) {
        let blobs: Vec<_> = page
            .iter()
            .map(|(name, bytes)| (name.clone(), bytes.to_vec()))
            .collect();
        writer.write_blobs(&blobs).await?;
        lease.renew().await?;
    }

    writer.write_state(&snapshot.state.encode()?).await
}

/// Deletes a conversion's leftovers, namely the inactive generations of an open namespace. Returns whether there were
/// any. The caller must ensure that this machine isn't writing to one, as it does during failback.
///
/// # Errors
/// `Unavailable` if the request to Redis fails. Some keys may remain.
pub async fn delete_leftovers(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<bool> {
    // Keep other machines from starting a conversion in the meantime.
    let lease = Lease::acquire(url, namespace, deadlines).await?;
    let result = delete_inactive_generations(url, namespace, &lease).await;
    lease.release().await;
    result
}

#[boxed]
async fn delete_inactive_generations(url: &RedisUrl, namespace: &str, lease: &Lease) -> Result<bool> {
    let meta = server_info(url, namespace, lease.conn.deadlines).await?.meta;
    let Some(meta) = meta.filter(|meta| !meta.closed) else {
        return Ok(false);
    };

    let active = Keys::new(namespace, &meta.generation)?;
    let is_inactive = |key: &str| active.is_in_other_generation(key);
    let renew_lease = || async {
        match lease.renew().await? {
            Tenure::Continued => Ok(true),
            // Another machine may have had the lease in between, and made another generation the active one.
            Tenure::New => Err(Error::unavailable(
                "deleting the old copy in Redis has stalled: try again",
            )),
        }
    };

    let deleted = delete_matching(&lease.conn, keys::all(namespace)?, is_inactive, renew_lease).await?;
    Ok(deleted > 0)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use agentcoord_testkit::redis_server::RedisServer;

    use super::*;

    #[tokio::test]
    async fn machine_whose_lease_has_expired_deletes_nothing() -> Result<()> {
        let dump = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../compat/data/9d94254/shared/dump.rdb");
        let server = RedisServer::start_from_dump(&dump);
        let url = RedisUrl::parse(&server.url())?;
        let deadlines = Deadlines::default();
        let info = server_info(&url, "shop", deadlines).await?;
        upgrade(&url, "shop", &info, deadlines).await?;

        let key = keys::upgrade("shop")?;
        let stalled = Lease::acquire(&url, "shop", deadlines).await?;
        server.command(&["DEL", &key]);
        assert!(delete_inactive_generations(&url, "shop", &stalled).await.is_err());

        // It can neither renew nor release a lease that another machine has taken since.
        server.command(&["DEL", &key]);
        let successor = Lease::acquire(&url, "shop", deadlines).await?;
        server.command(&["PERSIST", &key]);
        assert!(delete_inactive_generations(&url, "shop", &stalled).await.is_err());
        stalled.release().await;
        assert!(Lease::acquire(&url, "shop", deadlines).await.is_err());

        successor.release().await;
        assert!(delete_leftovers(&url, "shop", deadlines).await?);
        Ok(())
    }
}
