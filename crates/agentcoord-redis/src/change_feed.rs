//! Follows the event log. A separate connection blocks until the log grows, and the events are then read over the
//! backend's main connection, which checks the epoch. This adds no work to a transaction.

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord_core::engine::{Engine, Feed, Follower};
use agentcoord_core::ids::Csn;
use agentcoord_core::record::Event;
use agentcoord_core::replica::Logged;
use agentcoord_core::{Error, Result, boxed};
use async_trait::async_trait;
use fred::clients::Client;
use fred::prelude::{Builder, ClientLike, StreamsInterface};
use fred::types::{ConnectHandle, CustomCommand};
use tokio::task::JoinHandle;

use crate::engine::RedisEngine;
use crate::names;

/// How long a call blocks on the server while there are no events.
const BLOCK_TIMEOUT: Duration = Duration::from_secs(5);
/// For this long after a read has reached the end of the log, another one would most likely find nothing.
const CAUGHT_UP_PERIOD: Duration = Duration::from_millis(1);

/// The event log of one namespace in one epoch.
#[derive(Clone, Debug)]
pub struct RedisFeed {
    engine: Arc<RedisEngine>,
}

impl RedisFeed {
    /// Creates a feed of `engine`'s event log.
    #[must_use]
    pub fn new(engine: Arc<RedisEngine>) -> Self {
        Self { engine }
    }

    /// Starts following the log, including the state that a replica needs.
    ///
    /// # Errors
    /// `Unavailable` if the server is unreachable.
    pub async fn follower(&self) -> Result<RedisFollower> {
        self.connect().await
    }

    #[boxed]
    async fn connect(&self) -> Result<RedisFollower> {
        let engine = Arc::clone(&self.engine);
        // This locates the server that holds the log.
        engine.admit().await?;

        let server = self.engine.connection.server();
        let (host, port) = server.host_and_port();
        let address = names::find_reachable_address(host, port).await;
        let config = server
            .fred_config(address)
            .map_err(|fault| fault.into_read_error(engine.epoch()))?;

        let deadlines = engine.connection.deadlines();
        let mut builder = Builder::from_config(config);
        builder.with_connection_config(|config| {
            config.connection_timeout = deadlines.lookup() + deadlines.connect;
            config.internal_command_timeout = deadlines.call;
        });

        // `fred` has already compiled the connection's task for its pools. `Client::init` would compile it again here.
        let pool = builder.build_pool(1).map_err(connection_lost)?;
        let client = pool.next().clone();
        // The wait has to begin first, or it could miss the result.
        let (connected, mut tasks) = tokio::join!(biased; client.wait_for_connect(), async { pool.connect_pool() });
        let follower = RedisFollower {
            engine,
            client,
            connection: tasks.pop().expect("the pool has one client"),
            pending_read: None,
            caught_up: None,
        };
        connected.map_err(connection_lost)?;

        // `fred`'s configuration only supports the first 256 databases.
        if server.database() != 0 {
            let select = CustomCommand::new_static("SELECT", None, false);
            follower
                .client
                .custom::<(), _>(select, vec![server.database()])
                .await
                .map_err(connection_lost)?;
        }

        Ok(follower)
    }
}

fn connection_lost(error: fred::error::Error) -> Error {
    Error::Unavailable {
        reason: "lost the connection to the event log".to_owned(),
        source: Some(error.into()),
    }
}

#[async_trait]
impl Feed for RedisFeed {
    async fn follow(&self) -> Result<Box<dyn Follower>> {
        Ok(Box::new(self.follower().await?))
    }
}

/// A follower of the event log in Redis.
pub struct RedisFollower {
    engine: Arc<RedisEngine>,
    client: Client,
    connection: ConnectHandle,
    /// The blocking call in progress. If its caller gives up, it keeps running and the next caller picks it up.
    pending_read: Option<JoinHandle<Result<()>>>,
    /// The last event in the log and when it was read, if the latest read got that far.
    caught_up: Option<(Csn, Instant)>,
}

impl std::fmt::Debug for RedisFollower {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RedisFollower")
            .field("engine", &self.engine)
            .finish_non_exhaustive()
    }
}

impl RedisFollower {
    /// Like [`Follower::next`], but also returns the state after each event.
    ///
    /// # Errors
    /// Same as [`Follower::next`].
    pub async fn next_logged(&mut self, after: Csn, limit: usize) -> Result<Vec<Logged>> {
        // A needless read would delay whatever the last events made the caller ask for, such as a task's result. If the
        // log has grown after all, the wait returns at once.
        if !self.has_just_caught_up(after) {
            let logged = self.read_page(after, limit).await?;
            if !logged.is_empty() {
                return Ok(logged);
            }
        }

        self.wait_for_events(after).await?;
        self.read_page(after, limit).await
    }

    fn has_just_caught_up(&self, after: Csn) -> bool {
        self.caught_up
            .is_some_and(|(last, read_at)| last == after && read_at.elapsed() < CAUGHT_UP_PERIOD)
    }

    async fn read_page(&mut self, after: Csn, limit: usize) -> Result<Vec<Logged>> {
        let logged = self.engine.read_log(after, limit).await?;

        let last_in_log = logged.last().filter(|_| logged.len() < limit);
        self.caught_up = last_in_log.map(|last| (last.csn, Instant::now()));
        Ok(logged)
    }

    /// Waits until the log has events after `after`, or for [`BLOCK_TIMEOUT`] if none arrive.
    #[boxed]
    async fn wait_for_events(&mut self, after: Csn) -> Result<()> {
        let pending_read = self.pending_read.get_or_insert_with(|| {
            let client = self.client.clone();
            let key = self.engine.keys.events();
            let timeout = BLOCK_TIMEOUT + self.engine.connection.deadlines().call;

            tokio::spawn(async move {
                let block_ms = BLOCK_TIMEOUT.as_millis() as u64;
                // This only signals new events. They're read over the main connection, which checks the epoch.
                let read = client.xread::<fred::types::Value, _, _>(Some(1), Some(block_ms), key, after.to_string());

                match tokio::time::timeout(timeout, read).await {
                    Ok(result) => result.map(drop).map_err(connection_lost),
                    // The next read will find out whether the server is still up.
                    Err(_) => Ok(()),
                }
            })
        });

        let result = pending_read.await;
        self.pending_read = None;
        result.map_err(|error| Error::backend("the wait for events was interrupted", error))?
    }
}

impl Drop for RedisFollower {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

#[async_trait]
impl Follower for RedisFollower {
    async fn next(&mut self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        self.next_logged(after, limit)
            .await?
            .iter()
            .map(Logged::event)
            .collect()
    }
}
