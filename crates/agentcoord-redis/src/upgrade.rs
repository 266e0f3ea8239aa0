//! Converts a namespace written by an earlier release into a new generation of keys, while no steps are running. The
//! conversion itself is in [`agentcoord_core::formats`].
//!
//! The old generation is kept until [`delete_leftovers`]. If a process is killed midway, the namespace stays closed and
//! the next one to connect starts over.

use std::time::Duration;

use agentcoord_core::mode::next_epoch;
use agentcoord_core::op::encode_compact;
use agentcoord_core::record::SCHEMA_AFTER_FIRST;
use agentcoord_core::snapshot::Snapshot;
use agentcoord_core::{Error, Result, boxed, failpoint, formats};
use redis::{Cmd, Value};

use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::failback_writer::{FailbackWriter, new_generation};
use crate::keys::{self, Keys, STATE_FIELD};
use crate::namespace::{Meta, ServerInfo, close_namespace, reopen_namespace, server_info};
use crate::purge::delete_matching;
use crate::snapshot::read_snapshot;
use crate::wire::{ServerConnection, call_server};

const RECORDS_PER_PAGE: usize = 500;
const BLOBS_PER_PAGE: usize = 16;
/// If no page is written for this long, another machine may assume that the conversion was interrupted.
const LEASE_TTL: Duration = Duration::from_secs(10);
/// Runs SET as a script, which a full server allows. Deleting a conversion's leftovers is a way to free memory.
const SET_EVEN_IF_FULL: &str = "#!lua flags=allow-oom\nreturn redis.call('SET', KEYS[1], unpack(ARGV))";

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

/// Writes a snapshot one page at a time, renewing the lease after each.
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

    writer.write_state(&encode_compact(&snapshot.state)?).await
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
    let renew_lease = || async { lease.renew().await.map(|()| true) };

    let deleted = delete_matching(&lease.conn, keys::all(namespace)?, is_inactive, renew_lease).await?;
    Ok(deleted > 0)
}

fn conversion_in_progress() -> Error {
    Error::unavailable("another machine is converting this workspace from an earlier version's format: wait a moment")
}

/// A machine's exclusive right to convert a namespace. It's released by [`Lease::release`], or expires if it
/// isn't renewed.
struct Lease {
    conn: ServerConnection,
    key: String,
}

impl Lease {
    async fn acquire(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<Self> {
        let key = keys::upgrade(namespace)?;
        let mut command = Self::set_command(&key);
        let (reply, conn) = call_server::<Option<String>>(url, command.arg("NX"), deadlines).await?;

        if reply.is_none() {
            return Err(conversion_in_progress());
        }
        Ok(Self { conn, key })
    }

    async fn renew(&self) -> Result<()> {
        self.conn
            .call::<Value>(&Self::set_command(&self.key))
            .await
            .map(drop)
            .map_err(Fault::into_error)
    }

    async fn release(self) {
        // If this fails, the key will expire anyway.
        drop(self.conn.call::<Value>(redis::cmd("DEL").arg(&self.key)).await);
    }

    fn set_command(key: &str) -> Cmd {
        redis::cmd("EVAL")
            .arg(SET_EVEN_IF_FULL)
            .arg(1)
            .arg(key)
            .arg("held")
            .arg("PX")
            .arg(LEASE_TTL.as_millis() as u64)
            .take()
    }
}
