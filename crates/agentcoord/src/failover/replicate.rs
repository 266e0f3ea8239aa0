//! Applies the Redis log to the SQLite replica. The leader does this continuously. If there's no leader, it falls to
//! commands and to processes with a large journal.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::engine::Engine;
use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::replica::Logged;
use agentcoord_core::{Error, Result, boxed, failpoint};
use agentcoord_fs::Replica;
use agentcoord_redis::{RedisEngine, RedisFeed};

use crate::host::Host;

/// The number of events per transaction.
const PAGE: usize = 500;
/// With fewer events than this, wait for more.
const FEW: usize = 100;
/// How long to wait for more events.
const GATHER: Duration = Duration::from_millis(25);
/// How many changes the replica may lag behind before a command advances it.
const TOLERATED_LAG: u64 = 32;

/// Follows the Redis log and applies it to SQLite until `is_over` returns true.
///
/// # Errors
/// `Unavailable` once the epoch is over, or if Redis or SQLite can't be used.
pub(crate) async fn follow(host: &Host, redis: &Arc<RedisEngine>, is_over: impl Fn() -> bool) -> Result<()> {
    let mut replica = open(host).await?;
    let mut csn = host.namespace().csn()?;
    let mut follower = RedisFeed::new(Arc::clone(redis)).follower().await?;
    loop {
        let events = follower.log(csn, PAGE).await?;
        failpoint::reached("replica/read");
        if events.is_empty() {
            // A failover never touches Redis, so the log alone can't show that the epoch is over.
            if is_over() {
                return Err(Error::unavailable("another backend or epoch is now in use"));
            }
            continue;
        }
        let few = events.len() < FEW;
        (replica, csn) = apply(replica, redis, redis.epoch(), events).await?;
        if few {
            tokio::time::sleep(GATHER).await;
        }
    }
}

/// Advances the replica by one page if it's lagging. Commands call this when there's no leader.
pub(crate) async fn advance_if_behind(host: &Host, redis: &RedisEngine, known: Csn, replica: Csn) -> Result<()> {
    if known.0.saturating_sub(replica.0) < TOLERATED_LAG {
        return Ok(());
    }
    up_to(host, redis, known.min(Csn(replica.0 + PAGE as u64))).await
}

/// Brings the replica up to `known`. This can run alongside the leader, because applying an event twice has no effect.
#[boxed]
pub(crate) async fn up_to(host: &Host, redis: &RedisEngine, known: Csn) -> Result<()> {
    if host.namespace().csn()? >= known {
        return Ok(());
    }
    apply_log(host, open(host).await?, redis, redis.epoch(), known)
        .await
        .map(drop)
}

/// Applies the log up to `last`, or to the end if that comes first. The mode row in SQLite is still at `epoch`.
#[boxed]
pub(super) async fn apply_log(
    host: &Host,
    mut replica: Replica,
    redis: &RedisEngine,
    epoch: Epoch,
    last: Csn,
) -> Result<Replica> {
    let mut csn = host.namespace().csn()?;
    loop {
        let events = redis.log(csn, PAGE).await?;
        let is_all = events.len() < PAGE;
        (replica, csn) = apply(replica, redis, epoch, events).await?;
        if is_all || csn >= last {
            return Ok(replica);
        }
    }
}

async fn open(host: &Host) -> Result<Replica> {
    let (namespace, durability) = (host.namespace().clone(), host.config().durability);
    blocking(move || Replica::open(&namespace, durability)).await
}

/// Applies a page of events with their texts.
async fn apply(mut replica: Replica, redis: &RedisEngine, epoch: Epoch, events: Vec<Logged>) -> Result<(Replica, Csn)> {
    let mut names = Vec::new();
    for logged in &events {
        names.extend(logged.event()?.texts);
    }
    // Events only hold the names of texts. If a text is missing, a later event deleted it.
    let found = redis.blobs(&names).await?;
    let blobs: HashMap<String, Vec<u8>> = names
        .into_iter()
        .zip(found)
        .filter_map(|(name, bytes)| Some((name, bytes?)))
        .collect();
    blocking(move || {
        let csn = replica.apply(epoch, events, blobs)?;
        Ok((replica, csn))
    })
    .await
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|e| Error::backend("the replica's thread was interrupted", e))?
}
