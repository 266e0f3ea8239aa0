//! Converts a namespace written by an earlier release into a new generation of keys, while no steps are running. The
//! conversion itself is in [`agentcoord_core::formats`].
//!
//! The old generation is kept until [`forget_earlier`]. If a process is killed midway, the namespace stays closed and
//! the next one to connect starts over.

use std::time::Duration;

use agentcoord_core::mode::next_epoch;
use agentcoord_core::op::encode_compact;
use agentcoord_core::record::SCHEMA_AFTER_FIRST;
use agentcoord_core::{Error, Result, boxed, failpoint, formats};
use redis::{Cmd, Value};

use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::failback_writer::{FailbackWriter, new_generation};
use crate::keys::{self, Keys, STATE};
use crate::namespace::{Meta, ServerInfo, close, reopen, server_info};
use crate::purge::sweep;
use crate::snapshot::read_snapshot;
use crate::wire::{Live, call_server};

/// The number of records, and of blobs, per page.
const PAGE: usize = 500;
const TEXTS: usize = 16;
/// If no page is written for this long, another machine may assume that the conversion was interrupted.
const SILENCE: Duration = Duration::from_secs(10);
/// Runs SET as a script, which a full server allows. Deleting a conversion's leftovers is a way to free memory.
const SET_EVEN_IF_FULL: &str = "#!lua flags=allow-oom\nreturn redis.call('SET', KEYS[1], unpack(ARGV))";

/// Returns whether a namespace needs converting: it was written by an earlier release, and no machine has closed it in
/// order to move it elsewhere.
///
/// # Errors
/// `Unavailable` if the request to Redis fails.
pub async fn is_earlier(url: &RedisUrl, namespace: &str, meta: &Meta, deadlines: Deadlines) -> Result<bool> {
    // An interrupted conversion also leaves it closed, but with this schema number.
    if meta.closed && meta.schema != SCHEMA_AFTER_FIRST {
        return Ok(false);
    }
    let hot = Keys::new(namespace, &meta.generation)?.hot();
    let (state, _) = call_server::<Option<Vec<u8>>>(url, redis::cmd("HGET").arg(hot).arg(STATE), deadlines).await?;
    Ok(state.is_some_and(|state| formats::is_earlier(&state)))
}

/// Converts a namespace to the current format in a new epoch, and returns its new meta record.
///
/// # Errors
/// `Unavailable` if another machine is converting it or Redis changed in the meantime, and `Corrupt` if a record is
/// unreadable. In both cases, the old state is left unchanged.
pub async fn upgrade(url: &RedisUrl, namespace: &str, server: &ServerInfo, deadlines: Deadlines) -> Result<Meta> {
    let Some(seen) = &server.meta else {
        return Err(Error::unavailable("the namespace no longer exists in Redis"));
    };
    let turn = Turn::take(url, namespace, deadlines).await?;
    let converted = convert(url, namespace, &server.run_id, seen, &turn).await;
    turn.end().await;
    converted
}

#[boxed]
async fn convert(url: &RedisUrl, namespace: &str, run_id: &str, seen: &Meta, turn: &Turn) -> Result<Meta> {
    let deadlines = turn.live.deadlines;
    tracing::warn!(
        namespace,
        "converting the workspace in Redis from the format of an earlier version"
    );
    let generation = new_generation();
    let wanted = Meta {
        epoch: next_epoch(seen.epoch),
        generation: generation.to_string(),
        schema: SCHEMA_AFTER_FIRST,
        closed: false,
        run: run_id.to_owned(),
        ..seen.clone()
    };
    // This comes first, so that a full server refuses the conversion before the namespace is closed.
    let writer = FailbackWriter::begin(url, namespace, generation, deadlines).await?;
    // Only one attempt gets this epoch.
    let attempt = wanted.epoch.0;
    let closed = close(url, namespace, &wanted, attempt, deadlines).await?;
    // Another machine has closed it for its own attempt.
    if !closed.closed || closed.epoch != wanted.epoch || closed.instance != wanted.instance {
        return Err(busy());
    }
    failpoint::reached("upgrade/closed");
    let mut snapshot = read_snapshot(url, namespace, &seen.generation, deadlines).await?;
    snapshot.derive()?;
    for page in snapshot
        .records
        .chunk_by(|a, b| a.0 == b.0)
        .flat_map(|table| table.chunks(PAGE))
    {
        let records: Vec<_> = page
            .iter()
            .map(|(_, key, bytes)| (key.clone(), bytes.to_vec()))
            .collect();
        writer.records(page[0].0, &records).await?;
        turn.renew().await?;
    }
    for page in snapshot.blobs.chunks(TEXTS) {
        let texts: Vec<_> = page
            .iter()
            .map(|(name, bytes)| (name.clone(), bytes.to_vec()))
            .collect();
        writer.blobs(&texts).await?;
        turn.renew().await?;
    }
    writer.state(&encode_compact(&snapshot.state)?).await?;
    failpoint::reached("upgrade/written");
    let opened = reopen(url, namespace, &wanted, attempt, deadlines).await?;
    if opened != wanted {
        return Err(busy());
    }
    Ok(opened)
}

/// Deletes a conversion's leftovers, namely the inactive generations of an open namespace. Returns whether there were
/// any. The caller must ensure that this machine isn't writing to one, as it does during failback.
///
/// # Errors
/// `Unavailable` if the request to Redis fails. Some keys may remain.
pub async fn forget_earlier(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<bool> {
    // Keep other machines from starting a conversion in the meantime.
    let turn = Turn::take(url, namespace, deadlines).await?;
    let found = delete_invalid(url, namespace, &turn).await;
    turn.end().await;
    found
}

#[boxed]
async fn delete_invalid(url: &RedisUrl, namespace: &str, turn: &Turn) -> Result<bool> {
    let meta = server_info(url, namespace, turn.live.deadlines).await?.meta;
    let Some(meta) = meta.filter(|meta| !meta.closed) else {
        return Ok(false);
    };
    let valid = Keys::new(namespace, &meta.generation)?;
    let is_invalid = |key: &str| valid.is_of_another_generation(key);
    let renewed = || async { turn.renew().await.map(|()| true) };
    Ok(sweep(&turn.live, keys::all(namespace)?, is_invalid, renewed).await? > 0)
}

fn busy() -> Error {
    Error::unavailable("another machine is converting this workspace from an earlier version's format: wait a moment")
}

/// A machine's exclusive right to convert a namespace. It's released by [`Turn::end`], or expires if it isn't renewed.
struct Turn {
    live: Live,
    key: String,
}

impl Turn {
    async fn take(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<Self> {
        let key = keys::upgrade(namespace)?;
        let (taken, live) = call_server::<Option<String>>(url, Self::set(&key).arg("NX"), deadlines).await?;
        taken.map(|_| Self { live, key }).ok_or_else(busy)
    }

    async fn renew(&self) -> Result<()> {
        self.live
            .call::<Value>(&Self::set(&self.key))
            .await
            .map(drop)
            .map_err(Fault::without_epoch)
    }

    async fn end(self) {
        // If this fails, the key will expire anyway.
        drop(self.live.call::<Value>(redis::cmd("DEL").arg(&self.key)).await);
    }

    fn set(key: &str) -> Cmd {
        redis::cmd("EVAL")
            .arg(SET_EVEN_IF_FULL)
            .arg(1)
            .arg(key)
            .arg("held")
            .arg("PX")
            .arg(SILENCE.as_millis() as u64)
            .take()
    }
}
