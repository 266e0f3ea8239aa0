//! Measures locking, and how fast a lock passes from one agent to the next.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;
use agentcoord::core::limits::PATHS;
use agentcoord_testkit::redis_server::RedisServer;
use futures_util::StreamExt;
use redis::aio::{MultiplexedConnection, PubSub};
use redis::{AsyncCommands, Client, Script};

use crate::failover::{require_fallback, wait_for_replica};
use crate::place::{FILE, Place, reaction, session, timed};
use crate::process::Process;
use crate::{Outcome, Rounds, programs};

const OTHER: &str = "src/other.rs";
/// How many locks and releases are timed together when the replica has to catch up afterwards.
const RUN: u32 = 20;

/// Sends and receives bare messages.
pub(crate) struct Messages {
    publisher: MultiplexedConnection,
    subscriber: PubSub,
}

impl Messages {
    pub(crate) async fn new(server: &RedisServer) -> Outcome<Self> {
        let client = Client::open(server.url())?;
        let mut subscriber = client.get_async_pubsub().await?;
        subscriber.subscribe("bare").await?;
        Ok(Self {
            publisher: client.get_multiplexed_async_connection().await?,
            subscriber,
        })
    }

    /// Publishes a message, and waits until it arrives.
    pub(crate) async fn pass(&mut self) -> Outcome<()> {
        let mut messages = self.subscriber.on_message();
        let (published, message) = tokio::join!(self.publisher.publish::<_, _, ()>("bare", "news"), messages.next());
        published?;
        message.ok_or("the subscription has ended")?;
        Ok(())
    }
}

async fn acquire_and_release(client: &CoordinationClient) -> Outcome<()> {
    Ok(client.lock_file(FILE).await?.release().await?)
}

/// The Redis commands that one transaction runs, with values of a realistic size, but none of its logic.
const COMMANDS: &str = "
local value, longer = string.rep('x', 100), string.rep('x', 500)
redis.call('HMGET', 'meta', 'epoch', 'instance', 'closed', 'freeze_wall')
redis.call('HMGET', 'hot', 'state', 'ring', 'client', 'pulse')
redis.call('TIME')
redis.call('GET', 'session')
redis.call('ZRANGEBYLEX', 'index', '[held', '(held/', 'LIMIT', 0, 16)
redis.call('ZRANGEBYLEX', 'index', '[path', '(path/', 'LIMIT', 0, 16)
redis.call('XADD', 'events', 'MAXLEN', '~', 100000, '*', 'e', longer)
redis.call('SET', 'lock', longer)
redis.call('ZADD', 'index', 0, 'path' .. value, 0, 'idle' .. value, 0, 'due' .. value, 0, 'held' .. value)
redis.call('HSET', 'hot', 'state', value, 'ring', longer, 'client', value, 'pulse', value)";

pub(crate) async fn on_redis(place: &Place) -> Outcome<Rounds> {
    let server = place.redis()?;
    let client = place.on_redis(&server, "ann").await?;
    let mut bare = Client::open(server.url())?.get_multiplexed_async_connection().await?;
    let script = Script::new(COMMANDS);
    let limit = async || {
        timed(async {
            script.invoke_async::<_, ()>(&mut bare).await?;
            Ok(script.invoke_async::<_, ()>(&mut bare).await?)
        })
        .await
    };
    place
        .in_turn(1_000, async || timed(acquire_and_release(&client)).await, limit)
        .await
}

/// Measures a workspace that can fail over to SQLite at any time.
pub(crate) async fn protected(place: &Place) -> Outcome<Rounds> {
    let server = place.redis()?;
    let alone = place.on_redis(&server, "ann").await?;
    let protected = session(place.workspace("protected")?, "ann")
        .redis_url(server.url())
        .await?;
    require_fallback(&protected).await?;
    let run = async |client: &CoordinationClient| {
        let taken = timed(async {
            for _ in 0..RUN {
                acquire_and_release(client).await?;
            }
            Outcome::Ok(())
        });
        Ok(taken.await? / RUN)
    };
    let limit = async || {
        // Let the SQLite replica catch up first, or it would slow down the baseline.
        wait_for_replica(&protected).await?;
        run(&alone).await
    };
    place.in_turn(100, async || run(&protected).await, limit).await
}

/// Returns the time from an event that frees the file until the next holder's code runs.
async fn next_holder(
    next: &CoordinationClient,
    event: impl Future<Output = agentcoord::Result<()>>,
) -> Outcome<Duration> {
    let store = next.store().await?;
    let waits = async || Ok(store.now().await?.0.lock_waiters > 0);
    let (taken, lock) = reaction(waits, event, next.lock_file(FILE).wait(Duration::MAX).into_future()).await?;
    lock.release().await?;
    Ok(taken)
}

async fn hand_over(from: &CoordinationClient, to: &CoordinationClient) -> Outcome<Duration> {
    let held = from.lock_file(FILE).await?;
    next_holder(to, held.release()).await
}

pub(crate) async fn handover_on_redis(place: &Place) -> Outcome<Rounds> {
    let server = place.redis()?;
    let ann = place.on_redis(&server, "ann").await?;
    let ben = place.on_redis(&server, "ben").await?;
    let mut messages = Messages::new(&server).await?;
    let limit = async || {
        let begun = Instant::now();
        messages.pass().await?;
        let lock = ben.lock_file(OTHER).await?;
        let taken = begun.elapsed();
        lock.release().await?;
        Ok(taken)
    };
    place.in_turn(500, async || hand_over(&ann, &ben).await, limit).await
}

pub(crate) async fn handover_on_sqlite(place: &Place) -> Outcome<Rounds> {
    let ann = place.on_sqlite("files", "ann").await?;
    let ben = place.on_sqlite("files", "ben").await?;
    let bare = programs::database(place)?;
    let limit =
        async || timed(async { Ok(bare.execute_batch("begin immediate; update t set n = n + 1; commit")?) }).await;
    place.in_turn(500, async || hand_over(&ann, &ben).await, limit).await
}

/// Compares killing the holder with a normal release.
pub(crate) async fn handover_after_a_crash(place: &Place) -> Outcome<Rounds> {
    let ann = place.on_sqlite("files", "ann").await?;
    let ben = place.on_sqlite("files", "ben").await?;
    let crash = async || {
        let mut holder = Process::of(["hold".as_ref(), place.workspace("files")?.as_os_str()])?;
        let kill = async {
            holder.kill();
            Ok(())
        };
        next_holder(&ben, kill).await
    };
    place.in_turn(20, crash, async || hand_over(&ann, &ben).await).await
}

/// Holds the file until this process is killed.
pub(crate) async fn hold(dir: PathBuf) -> Outcome<()> {
    let client = session(dir, "holder").backend(BackendChoice::Sqlite).await?;
    let _lock = client.lock_file(FILE).await?;
    println!("ready");
    std::future::pending().await
}

pub(crate) async fn crowded(place: &Place) -> Outcome<Rounds> {
    let crowded = place.on_sqlite("crowded", "ann").await?;
    let empty = place.on_sqlite("empty", "ann").await?;
    let mut held = Vec::new();
    for folder in 0..place.many() / PATHS {
        held.push(
            crowded
                .lock_files((0..PATHS).map(|file| format!("held/{folder}/{file}.rs")))
                .await?,
        );
    }
    let acquire = async |client: &CoordinationClient| {
        let begun = Instant::now();
        let lock = client.lock_file(FILE).await?;
        let taken = begun.elapsed();
        lock.release().await?;
        Ok(taken)
    };
    place
        .in_turn(1_000, async || acquire(&crowded).await, async || acquire(&empty).await)
        .await
}
