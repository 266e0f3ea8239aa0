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
use agentcoord_system::spawn;

use crate::backend::host::Host;

/// The number of events per transaction.
const PAGE_SIZE: usize = 500;
/// After a page with fewer events than this, the follower waits for more to accumulate.
const MIN_BATCH_SIZE: usize = 100;
/// How long to wait for more events. Each page takes up to four round trips, and until then the journals have its
/// events.
const BATCH_DELAY: Duration = Duration::from_millis(200);
/// How many changes the replica may lag behind before a command advances it.
const TOLERATED_LAG: u64 = 32;

/// Follows the Redis log and applies it to SQLite until `is_epoch_over` returns true.
///
/// # Errors
/// `Unavailable` once the epoch is over, or if Redis or SQLite can't be used.
pub(crate) async fn follow(host: &Host, redis: &Arc<RedisEngine>, is_epoch_over: impl Fn() -> bool) -> Result<()> {
    let mut replica = open_replica(host).await?;
    let mut csn = host.namespace().csn()?;
    let mut follower = RedisFeed::new(Arc::clone(redis)).follower().await?;

    loop {
        let events = follower.next_logged(csn, PAGE_SIZE).await?;
        failpoint::reached("replica/read");

        if events.is_empty() {
            // A failover never touches Redis, so the log alone can't show that the epoch is over.
            if is_epoch_over() {
                return Err(Error::unavailable("another backend or epoch is now in use"));
            }
            continue;
        }

        let is_small_batch = events.len() < MIN_BATCH_SIZE;
        (replica, csn) = apply_page(replica, redis, redis.epoch(), events).await?;
        if is_small_batch {
            tokio::time::sleep(BATCH_DELAY).await;
        }
    }
}

/// Advances the replica by one page if it's lagging. Commands call this when there's no leader.
pub(crate) async fn advance_if_behind(host: &Host, redis: &RedisEngine, known: Csn, replica: Csn) -> Result<()> {
    if known.0.saturating_sub(replica.0) < TOLERATED_LAG {
        return Ok(());
    }
    advance_to(host, redis, known.min(Csn(replica.0 + PAGE_SIZE as u64))).await
}

/// Brings the replica up to `known`. This can run alongside the leader, because applying an event twice has no effect.
#[boxed]
pub(crate) async fn advance_to(host: &Host, redis: &RedisEngine, known: Csn) -> Result<()> {
    if host.namespace().csn()? >= known {
        return Ok(());
    }

    let replica = open_replica(host).await?;
    apply_log(host, replica, redis, redis.epoch(), known).await?;
    Ok(())
}

/// Brings the replica past `last`, and returns how far the log may be trimmed, which is no further than that.
pub(crate) async fn copy_before_trimming(host: &Host, redis: &RedisEngine, last: Csn) -> Result<Csn> {
    advance_to(host, redis, Csn(last.0 + 1)).await?;

    // The replica's newest event stays too, even if the replica didn't get as far as we asked.
    let newest_in_replica = host.namespace().csn()?;
    Ok(last.min(Csn(newest_in_replica.0.saturating_sub(1))))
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
        let events = redis.read_log(csn, PAGE_SIZE).await?;
        let is_last_page = events.len() < PAGE_SIZE;

        (replica, csn) = apply_page(replica, redis, epoch, events).await?;
        if is_last_page || csn >= last {
            return Ok(replica);
        }
    }
}

async fn open_replica(host: &Host) -> Result<Replica> {
    let namespace = host.namespace().clone();
    let durability = host.config().durability;
    run_blocking(move || Replica::open(&namespace, durability)).await
}

/// Applies a page of events with their texts.
async fn apply_page(
    mut replica: Replica,
    redis: &RedisEngine,
    epoch: Epoch,
    events: Vec<Logged>,
) -> Result<(Replica, Csn)> {
    let mut names = Vec::new();
    for logged in &events {
        names.extend(logged.event()?.texts);
    }

    // Events only hold the names of texts. If a text is missing, a later event deleted it.
    let texts = redis.blobs(&names).await?;
    let blobs: HashMap<String, Vec<u8>> = names
        .into_iter()
        .zip(texts)
        .filter_map(|(name, bytes)| Some((name, bytes?)))
        .collect();

    run_blocking(move || {
        let csn = replica.apply(epoch, events, blobs)?;
        Ok((replica, csn))
    })
    .await
}

pub(crate) async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    let joined = spawn::run_blocking(work).await;
    joined.map_err(|error| Error::backend("the replica's thread was interrupted", error))?
}
