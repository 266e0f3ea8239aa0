//! Converts a namespace that an earlier release has written: into a new generation of keys, while no step runs.
//! [`agentcoord_core::formats`] has the step itself.
//!
//! The old generation stays until [`forget_earlier`]. A host that is killed here leaves the namespace closed, and the
//! next one that comes begins again.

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

/// Records and texts in one page.
const PAGE: usize = 500;
const TEXTS: usize = 16;
/// After this time without a new page, another host may take the conversion for interrupted.
const SILENCE: Duration = Duration::from_secs(10);

/// Returns whether a namespace must be converted: an earlier release has written it, and no host has closed it to move
/// it elsewhere.
///
/// # Errors
/// `Unavailable`.
pub async fn is_earlier(url: &RedisUrl, namespace: &str, meta: &Meta, deadlines: Deadlines) -> Result<bool> {
    // A conversion that was interrupted has closed it, too, but with this number.
    if meta.closed && meta.schema != SCHEMA_AFTER_FIRST {
        return Ok(false);
    }
    let hot = Keys::new(namespace, &meta.generation)?.hot();
    let (state, _) = call_server::<Option<Vec<u8>>>(url, redis::cmd("HGET").arg(hot).arg(STATE), deadlines).await?;
    Ok(state.is_some_and(|state| formats::is_earlier(&state)))
}

/// Converts a namespace to the present format in a new epoch, and returns its new meta record.
///
/// # Errors
/// `Unavailable` when another host converts it, or when Redis has changed meanwhile; `Corrupt` when a record cannot be
/// read. The old state is unchanged then.
pub async fn upgrade(url: &RedisUrl, namespace: &str, server: &ServerInfo, deadlines: Deadlines) -> Result<Meta> {
    let Some(seen) = &server.meta else {
        return Err(Error::unavailable("the namespace is gone"));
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
    // Only one attempt gets this epoch.
    let attempt = wanted.epoch.0;
    let closed = close(url, namespace, &wanted, attempt, deadlines).await?;
    // Another host has closed it for an attempt of its own.
    if !closed.closed || closed.epoch != wanted.epoch || closed.instance != wanted.instance {
        return Err(busy());
    }
    failpoint::reached("upgrade/closed");
    let mut snapshot = read_snapshot(url, namespace, &seen.generation, deadlines).await?;
    snapshot.derive()?;
    let writer = FailbackWriter::begin(url, namespace, generation, deadlines).await?;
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

/// Deletes what a conversion has left: the generations of an open namespace that are not valid. Returns whether there
/// was anything. The caller makes sure that this host does not write to one, which it does to return to Redis.
///
/// # Errors
/// `Unavailable`: some keys may be left.
pub async fn forget_earlier(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<bool> {
    // No other host begins a conversion meanwhile.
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
    Error::unavailable("another host converts this workspace from the format of an earlier version: wait a moment")
}

/// The right of one host to convert a namespace. It ends with [`Turn::end`], or when the host is silent.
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
        // Without an answer, the key ends with its time.
        drop(self.live.call::<Value>(redis::cmd("DEL").arg(&self.key)).await);
    }

    fn set(key: &str) -> Cmd {
        redis::cmd("SET")
            .arg(key)
            .arg(1)
            .arg("PX")
            .arg(SILENCE.as_millis() as u64)
            .take()
    }
}
