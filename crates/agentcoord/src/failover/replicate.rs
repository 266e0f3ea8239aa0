//! Applies the log of Redis to the files. The leader does this continuously; without a leader, commands and processes
//! with a large journal do it.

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

/// Events in one transaction.
const PAGE: usize = 500;
/// With fewer events than this, wait for more.
const FEW: usize = 100;
/// How long to wait for more events.
const GATHER: Duration = Duration::from_millis(25);
/// Lag of the replica, in changes, that commands tolerate.
const TOLERATED_LAG: u64 = 32;

/// Follows the log of Redis and applies it to the files, until `is_over` returns true.
///
/// # Errors
/// `Unavailable` when the epoch is over, and when Redis or the files cannot be used.
pub(crate) async fn follow(host: &Host, redis: &Arc<RedisEngine>, is_over: impl Fn() -> bool) -> Result<()> {
    let mut replica = open(host).await?;
    let mut csn = host.namespace().csn()?;
    let mut follower = RedisFeed::new(Arc::clone(redis)).follower().await?;
    loop {
        let events = follower.log(csn, PAGE).await?;
        failpoint::reached("replica/read");
        if events.is_empty() {
            // A failover does not reach Redis, so the log itself does not tell that the epoch is over.
            if is_over() {
                return Err(Error::unavailable("another engine or epoch is now in use"));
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

/// Advances the replica by one page when it lags. Commands call this when there is no leader.
pub(crate) async fn advance_if_behind(host: &Host, redis: &RedisEngine, known: Csn, replica: Csn) -> Result<()> {
    if known.0.saturating_sub(replica.0) < TOLERATED_LAG {
        return Ok(());
    }
    up_to(host, redis, known.min(Csn(replica.0 + PAGE as u64))).await
}

/// Brings the replica up to `known`. This can run beside the leader: applying an event twice has no effect.
#[boxed]
pub(crate) async fn up_to(host: &Host, redis: &RedisEngine, known: Csn) -> Result<()> {
    if host.namespace().csn()? >= known {
        return Ok(());
    }
    apply_log(host, open(host).await?, redis, redis.epoch(), known)
        .await
        .map(drop)
}

/// Applies the log up to `last`, or to its end. The row of the files is still of `epoch`.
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
    // Events hold only the names of texts. A text that is missing was deleted by a later event.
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
