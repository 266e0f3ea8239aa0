//! Converts a namespace written by an earlier release into a new generation of keys. The conversion itself is in
//! [`agentcoord_core::formats`].
//!
//! One script closes the namespace and raises both its schema number and its epoch, which locks out the earlier
//! release. If the conversion then fails, that release gets the namespace back. If the process is killed, the namespace
//! stays closed, and the next conversion starts over. The old generation is kept until [`delete_leftovers`], or until
//! the server is short of memory.

mod lease;
mod room;

use std::time::Duration;

use agentcoord_core::formats::processes::{self, Process};
use agentcoord_core::formats::{Converted, Earlier};
use agentcoord_core::ids::Epoch;
use agentcoord_core::mode::{FIRST_EPOCH, epoch_at};
use agentcoord_core::record::SCHEMA;
use agentcoord_core::time::WallMs;
use agentcoord_core::{Error, Result, boxed, failpoint, script};
use agentcoord_system::spawn::run_blocking;
use redis::Value;

use self::lease::{Lease, conversion_in_progress};
use crate::config::{Deadlines, RedisUrl};
use crate::engine::RedisEngine;
use crate::error::{Fault, is_out_of_memory};
use crate::failback_writer::{FailbackWriter, new_generation};
use crate::keys::{self, Keys};
use crate::namespace::{Meta, close_namespace, read_schemas, reopen_namespace, server_info};
use crate::purge::delete_matching;
use crate::routing::call_server;
use crate::snapshot::{read_all, read_events, read_hot_hash, read_page};
use crate::trim::trim_events;
use crate::wire::ServerConnection;

/// The most records, blobs or events that are written at once.
const PAGE_SIZE: usize = 500;
/// A page of blobs is written once it has this many bytes.
const BLOB_PAGE_BYTES: usize = 1 << 20;
/// How often to check whether another machine has finished its conversion.
const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The result of [`upgrade`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Upgraded {
    /// How many of the oldest events were deleted to make room.
    pub dropped_events: usize,
}

/// Returns whether a namespace needs converting: it was written by an earlier release, and no machine has closed it in
/// order to move or delete it. This only asks the server if the namespace is closed.
///
/// # Errors
/// `Unavailable` if the request to Redis fails.
pub async fn needs_upgrade(url: &RedisUrl, namespace: &str, meta: &Meta, deadlines: Deadlines) -> Result<bool> {
    if !meta.closed || meta.schema > SCHEMA {
        return Ok(meta.schema < SCHEMA);
    }

    let mut command = redis::cmd("HMGET");
    command.arg(keys::meta(namespace)?).arg(&keys::CLOSING_FIELDS);
    let ((attempt, leaving), _) = call_server::<(Option<u64>, Option<u8>)>(url, &command, deadlines).await?;
    // A conversion uses its epoch as the number of its attempt, whereas failbacks count theirs from 1.
    Ok(attempt == Some(meta.epoch.0) && leaving.is_none())
}

/// Checks that the server has room for a conversion, without changing anything.
///
/// # Errors
/// `Refused`, with how much memory is needed, if it hasn't. `Unavailable` if the request to Redis fails.
pub async fn check_room(url: &RedisUrl, namespace: &str, meta: &Meta, deadlines: Deadlines) -> Result<()> {
    // An interrupted conversion has left a copy behind, which the next one deletes before it checks.
    if meta.closed {
        return Ok(());
    }

    let keys = Keys::new(namespace, &meta.generation)?;
    let (conn, _) = connect(url, &keys, deadlines).await?;
    room::check(&conn, &keys).await.map(drop)
}

/// Lists the processes of an earlier release that are sending heartbeats to a namespace that [needs_upgrade].
///
/// # Errors
/// `Unavailable` if the request to Redis fails, and `Corrupt` if a session is unreadable.
#[boxed]
pub async fn list_processes(
    url: &RedisUrl,
    namespace: &str,
    meta: &Meta,
    deadlines: Deadlines,
) -> Result<Vec<Process>> {
    // They've been locked out.
    if meta.closed {
        return Ok(Vec::new());
    }

    let keys = Keys::new(namespace, &meta.generation)?;
    let (conn, now) = connect(url, &keys, deadlines).await?;
    let mut earlier = read_hot_hash(&conn, &keys).await.map_err(Fault::into_error)?;

    let heartbeats = earlier
        .records
        .keys()
        .filter(|(table, _)| table == processes::HEARTBEATS);
    let sessions: Vec<String> = heartbeats
        .map(|(_, id)| keys.record_in(processes::SESSIONS, id))
        .collect();
    let read = read_page(&conn, &keys, &sessions, &mut earlier).await;
    read.map_err(Fault::into_error)?;

    let mut running = processes::list(&earlier)?;
    running.retain(|process| process.sends_heartbeats(now));
    Ok(running)
}

/// Connects to the server that has the namespace, and reads its clock.
async fn connect(url: &RedisUrl, keys: &Keys, deadlines: Deadlines) -> Result<(ServerConnection, WallMs)> {
    let (_, conn) = call_server::<Value>(url, redis::cmd("EXISTS").arg(keys.meta()), deadlines).await?;
    let now = read_clock(&conn).await?;
    Ok((conn, now))
}

async fn read_clock(conn: &ServerConnection) -> Result<WallMs> {
    let (seconds, micros): (u64, u64) = conn.call(&redis::cmd("TIME")).await.map_err(Fault::into_error)?;
    Ok(seconds * 1000 + micros / 1000)
}

/// Converts a namespace to the current format, in a new epoch. If another machine is doing that, this waits for it.
/// Returns `None` if there was nothing left to convert.
///
/// This locks out the earlier release's processes, so check [`list_processes`] first.
///
/// # Errors
/// `Refused` if the server has no room, `Corrupt` if a record is unreadable, and `Unavailable` if a request to Redis
/// fails. In each case, the old records are left unchanged.
#[boxed]
pub async fn upgrade(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<Option<Upgraded>> {
    let lease = loop {
        match Lease::try_acquire(url, namespace, deadlines).await? {
            Some(lease) => break lease,
            None => tokio::time::sleep(LEASE_POLL_INTERVAL).await,
        }
    };

    let result = close_and_convert(url, namespace, &lease).await;
    lease.release().await;
    result
}

async fn close_and_convert(url: &RedisUrl, namespace: &str, lease: &Lease) -> Result<Option<Upgraded>> {
    let deadlines = lease.conn.deadlines;
    let server = server_info(url, namespace, deadlines).await?;
    let Some(current) = server.meta else { return Ok(None) };
    if !needs_upgrade(url, namespace, &current, deadlines).await? {
        return Ok(None);
    }

    tracing::warn!(
        namespace,
        "converting the workspace in Redis from an earlier version's format"
    );

    // The server may have been restored from a dump, so the next number may already have been used.
    let seconds = (read_clock(&lease.conn).await? / 1000).saturating_sub(FIRST_EPOCH);
    let generation = new_generation();
    let desired = Meta {
        epoch: epoch_at(seconds, Some(current.epoch)),
        generation: generation.to_string(),
        schema: SCHEMA,
        closed: false,
        run: server.run_id,
        ..current
    };

    let closed = close_namespace(url, namespace, &desired, desired.epoch.0, deadlines).await?;
    if !closed.closed || closed.epoch != desired.epoch || closed.instance != desired.instance {
        return Err(conversion_in_progress());
    }
    failpoint::reached("upgrade/closed");

    let conversion = Conversion {
        url,
        namespace,
        lease,
        keys: Keys::new(namespace, &closed.generation)?,
        closed,
        desired,
        generation,
    };
    let result = tokio::select! {
        result = conversion.run() => result,
        error = lease.keep() => Err(error),
    };

    if !matches!(result, Ok(Some(_)))
        && let Err(error) = conversion.abandon().await
    {
        // The next conversion starts over.
        tracing::warn!(%error, "could not undo the conversion, so the workspace stays closed until the next one");
    }
    result.map_err(explain_lack_of_memory)
}

/// A conversion that has closed its namespace.
struct Conversion<'a> {
    url: &'a RedisUrl,
    namespace: &'a str,
    lease: &'a Lease,
    /// The keys of the old generation.
    keys: Keys,
    /// The meta record while the namespace is closed.
    closed: Meta,
    /// The meta record once it has been converted.
    desired: Meta,
    generation: u64,
}

impl Conversion<'_> {
    /// Writes the new generation and opens it. Returns `None` if the namespace was in today's format after all.
    #[boxed]
    async fn run(&self) -> Result<Option<Upgraded>> {
        let conn = &self.lease.conn;
        let schemas = read_schemas(conn, &self.keys.meta()).await.map_err(Fault::into_error)?;
        // A machine whose lease had expired has finished its conversion at the last moment.
        if schemas.of(self.keys.generation()) == SCHEMA {
            return Ok(None);
        }

        // Interrupted conversions may have left partial copies.
        delete_other_generations(self.namespace, &self.keys, self.lease).await?;
        let kept = room::check(conn, &self.keys).await?;

        let earlier = Earlier {
            events: read_events(conn, &self.keys).await.map_err(Fault::into_error)?,
            ..read_all(conn, &self.keys).await.map_err(Fault::into_error)?
        };
        let mut converted = convert_in_background(earlier).await?;

        let dropped_events = kept.count_dropped(converted.events.len());
        if let Some(last) = converted
            .events
            .drain(..dropped_events)
            .next_back()
            .map(|event| event.csn)
        {
            tracing::warn!(
                "{} is short of memory, so the oldest {dropped_events} events are being deleted; `log` and `report` \
                 may not go back as far, but tasks and the audit log are not affected",
                self.url
            );
            trim_events(self.url, self.namespace, &self.closed, last, conn.deadlines).await?;
        }

        let writer = FailbackWriter::begin(self.url, self.namespace, self.generation, conn.deadlines).await?;
        writer.copy_streams(self.keys.generation()).await?;
        write_contents(&writer, converted).await?;
        failpoint::reached("upgrade/written");

        let Epoch(attempt) = self.desired.epoch;
        if reopen_namespace(self.url, self.namespace, &self.desired, attempt, conn.deadlines).await? != self.desired {
            return Err(Error::unavailable(
                "Redis was restarted or changed during the conversion: try again",
            ));
        }
        Ok(Some(Upgraded { dropped_events }))
    }

    /// Opens the old generation again, and deletes what has been written of the new one.
    #[boxed]
    async fn abandon(&self) -> Result<()> {
        let mut command = redis::cmd("EVAL");
        command.arg(script::ABANDON).arg(1).arg(self.keys.meta());
        command.arg(self.desired.epoch.0);
        let (is_abandoned, conn) = call_server::<bool>(self.url, &command, self.lease.conn.deadlines).await?;

        // Otherwise, the new generation may have been opened although no reply arrived.
        if is_abandoned {
            let partial = self.keys.with_generation(&self.desired.generation);
            delete_matching(&conn, partial.pattern(), |_| true, || async { Ok(true) }).await?;
        }
        Ok(())
    }
}

/// Uses another thread, so that the lease can be renewed in the meantime.
async fn convert_in_background(earlier: Earlier) -> Result<Converted> {
    let convert = || {
        let mut converted = earlier.upgrade()?;
        converted.snapshot.derive()?;
        Ok(converted)
    };
    let joined = run_blocking(convert).await;
    joined.map_err(|error| Error::backend("the conversion was interrupted", error))?
}

#[boxed]
async fn write_contents(writer: &FailbackWriter, converted: Converted) -> Result<()> {
    let Converted { mut snapshot, events } = converted;

    snapshot.records.sort_by_key(|(table, ..)| *table);
    let tables = snapshot.records.chunk_by(|a, b| a.0 == b.0);
    for page in tables.flat_map(|records| records.chunks(PAGE_SIZE)) {
        let records: Vec<_> = page
            .iter()
            .map(|(_, key, bytes)| (key.clone(), bytes.to_vec()))
            .collect();
        writer.write_records(page[0].0, &records).await?;
    }

    let mut page = Vec::new();
    let mut page_bytes = 0;
    for (name, bytes) in snapshot.blobs {
        page_bytes += bytes.len();
        page.push((name, bytes.into_vec()));
        if page.len() == PAGE_SIZE || page_bytes >= BLOB_PAGE_BYTES {
            writer.write_blobs(&std::mem::take(&mut page)).await?;
            page_bytes = 0;
        }
    }
    writer.write_blobs(&page).await?;

    for page in events.chunks(PAGE_SIZE) {
        writer.append_events(page).await?;
    }
    writer.write_state(&snapshot.state.encode()?).await
}

/// A server that hides its memory only shows that it has no room by refusing a write.
fn explain_lack_of_memory(error: Error) -> Error {
    if !is_out_of_memory(&error) {
        return error;
    }

    Error::Refused {
        policy: "redis_room",
        reason:
            "Redis ran out of memory while converting this workspace from an earlier version's format, which takes \
                 as much again as the workspace uses; raise `maxmemory`, or free memory with the earlier version's \
                 `agentcoord store prune --events`"
                .to_owned(),
    }
}

/// Deletes a conversion's leftovers, namely the inactive generations of an open namespace. Returns whether there were
/// any. The caller must ensure that this machine isn't writing to one, as it does during failback.
///
/// # Errors
/// `Unavailable` if the request to Redis fails. Some keys may remain.
pub async fn delete_leftovers(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<bool> {
    // Keep other machines from starting a conversion in the meantime.
    let lease = Lease::try_acquire(url, namespace, deadlines).await?;
    let lease = lease.ok_or_else(conversion_in_progress)?;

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
    let deleted = delete_other_generations(namespace, &active, lease).await?;
    forget_earlier_generation(&lease.conn, &active).await?;
    Ok(deleted > 0)
}

async fn delete_other_generations(namespace: &str, kept: &Keys, lease: &Lease) -> Result<u64> {
    let is_other = |key: &str| kept.is_in_other_generation(key);
    let renew_lease = || async { lease.renew().await.map(|()| true) };
    delete_matching(&lease.conn, keys::all(namespace)?, is_other, renew_lease).await
}

async fn forget_earlier_generation(conn: &ServerConnection, keys: &Keys) -> Result<()> {
    let mut command = redis::cmd("HDEL");
    command.arg(keys.meta()).arg(&keys::EARLIER_FIELDS);
    conn.call::<()>(&command).await.map_err(Fault::into_error)
}

impl RedisEngine {
    /// Deletes the generation that an earlier release wrote, if it has been kept. Returns whether it had.
    ///
    /// # Errors
    /// `Unavailable` if a request fails. It's safe to retry.
    #[doc(hidden)]
    #[boxed]
    pub async fn delete_earlier_generation(&self) -> Result<bool> {
        let conn = self.connection.admit().await.map_err(self.read_error())?;
        let find_earlier = || async {
            let schemas = read_schemas(&conn, &self.keys.meta())
                .await
                .map_err(Fault::into_error)?;
            // If it's this backend's own generation, a newer release is converting it.
            let is_older =
                |(generation, schema): &(String, u32)| *schema < SCHEMA && generation != self.keys.generation();
            Ok::<_, Error>(schemas.earlier.filter(is_older))
        };
        let Some((generation, _)) = find_earlier().await? else {
            return Ok(false);
        };

        // If the namespace is lost and created again, its first generation may have the same number.
        let is_unchanged = || async { Ok(find_earlier().await?.is_some_and(|(found, _)| found == generation)) };
        let pattern = self.keys.with_generation(&generation).pattern();
        delete_matching(&conn, pattern, |_| true, is_unchanged).await?;

        if is_unchanged().await? {
            forget_earlier_generation(&conn, &self.keys).await?;
        }
        Ok(true)
    }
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
        upgrade(&url, "shop", deadlines).await?;

        let key = keys::upgrade("shop")?;
        let stalled = Lease::try_acquire(&url, "shop", deadlines).await?.expect("it's free");
        server.command(&["DEL", &key]);
        assert!(delete_inactive_generations(&url, "shop", &stalled).await.is_err());

        // It can neither renew nor release a lease that another machine has taken since.
        server.command(&["DEL", &key]);
        let successor = Lease::try_acquire(&url, "shop", deadlines).await?.expect("it's free");
        server.command(&["PERSIST", &key]);
        assert!(delete_inactive_generations(&url, "shop", &stalled).await.is_err());
        stalled.release().await;
        assert!(Lease::try_acquire(&url, "shop", deadlines).await?.is_none());

        successor.release().await;
        assert!(delete_leftovers(&url, "shop", deadlines).await?);
        Ok(())
    }
}
