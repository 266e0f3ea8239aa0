//! Redis with a journal on this host. Each reply, and every change that it may reflect, is written to this process's
//! journal before the caller gets it. A reply is only returned while the mode says that Redis is active.

use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::engine::{Engine, EngineKind, Feed, Follower};
use agentcoord_core::ids::{Csn, Epoch, Id, RequestNo};
use agentcoord_core::mode::ModeEngine;
use agentcoord_core::op::Call;
use agentcoord_core::record::{Event, State};
use agentcoord_core::replica::{Gap, Logged, WithLog};
use agentcoord_core::table::{Entry, Range, Table};
use agentcoord_core::time::Reading;
use agentcoord_core::{Error, Result, boxed, failpoint};
use agentcoord_fs::Journal;
use agentcoord_fs::journal::Noted;
use agentcoord_redis::{RedisEngine, RedisFeed, RedisFollower, Stepped};
use async_trait::async_trait;
use tokio::sync::{Mutex, Notify};

use super::replicate;
use crate::host::Host;

/// How many events are read at a time.
const PAGE: usize = 256;
/// How long a reply waits for earlier changes, which other tasks in this process are usually in the middle of
/// journaling.
const WAIT_FOR_OTHERS: Duration = Duration::from_millis(2);
/// The delay between checks for whether the replica is behind.
const REPLICA_PAUSE: Duration = Duration::from_millis(200);

/// The backend for a Redis namespace that this host may take over.
#[derive(Debug)]
pub(crate) struct JournaledEngine {
    redis: Arc<RedisEngine>,
    host: Host,
    journal: Journal,
    /// Notified when the journal has advanced.
    advanced: Notify,
    /// Held by the task that advances the replica.
    advancing: Arc<Mutex<()>>,
}

impl JournaledEngine {
    /// Creates the backend. The journal must already have begun its epoch.
    pub(crate) fn new(redis: Arc<RedisEngine>, host: Host, journal: Journal) -> Self {
        Self {
            redis,
            host,
            journal,
            advanced: Notify::new(),
            advancing: Arc::default(),
        }
    }

    /// Fails if Redis is no longer active. Called before sending a request and after journaling its reply.
    fn serving(&self) -> Result<()> {
        let epoch = self.epoch();
        if self
            .host
            .namespace()
            .word()
            .is_some_and(|word| word.serves(epoch, ModeEngine::Redis))
        {
            return Ok(());
        }
        Err(Error::Fenced {
            epoch,
            reason: "this workspace has switched backends".to_owned(),
        })
    }

    /// Journals a reply and returns it once it's safe to act on.
    async fn journal_answer<T>(&self, answered: Option<(&Id, RequestNo)>, reply: WithLog<T>) -> Result<T> {
        let epoch = self.epoch();
        let WithLog { answer, after, events } = reply;
        let last = events.last().map_or(after, |logged| logged.csn);
        match self.journal.note(
            epoch,
            answered,
            WithLog {
                answer: (),
                after,
                events,
            },
        )? {
            Noted::Kept => self.advanced.notify_waiters(),
            // Replies can arrive out of order, and a failover couldn't apply this one without the earlier events.
            Noted::Early(_) => self.wait_for_journal(last).await?,
            Noted::Over => self.serving()?,
        }
        failpoint::reached("request/noted");
        self.journal.sync(epoch)?;
        // A failover changes the mode word before it reads the journals. So as long as the word still names Redis, no
        // failover can miss this reply.
        self.serving()?;
        failpoint::reached("request/confirmed");
        self.advance_replica();
        Ok(answer)
    }

    /// Advances the replica in the background if the journal is large, in case there's no leader.
    fn advance_replica(&self) {
        if !self.journal.holds_much() {
            return;
        }
        let Ok(turn) = Arc::clone(&self.advancing).try_lock_owned() else {
            return;
        };
        let (host, redis, known) = (self.host.clone(), Arc::clone(&self.redis), self.known());
        tokio::spawn(async move {
            if let Err(error) = replicate::up_to(&host, &redis, known).await {
                tracing::debug!(%error, "the replica is behind");
            }
            // Hold the lock a little longer, because every reply ends up here while the journal is large.
            tokio::time::sleep(REPLICA_PAUSE).await;
            drop(turn);
        });
    }

    /// Waits until the journal contains all changes up to `last`.
    #[boxed]
    async fn wait_for_journal(&self, last: Csn) -> Result<()> {
        let deadline = tokio::time::Instant::now() + WAIT_FOR_OTHERS;
        loop {
            // Register before checking, so that no progress is missed in between.
            let advanced = self.advanced.notified();
            if self.known() >= last {
                return Ok(());
            }
            if tokio::time::timeout_at(deadline, advanced).await.is_err() {
                break;
            }
        }
        self.catch_up_to(last).await
    }

    /// Reads the log, which must contain the change `last`.
    async fn catch_up_to(&self, last: Csn) -> Result<()> {
        self.catch_up().await?;
        if self.known() >= last {
            Ok(())
        } else {
            Err(self.has_lost())
        }
    }

    /// Reports that Redis has lost acknowledged changes. Waiting won't bring them back.
    fn has_lost(&self) -> Error {
        self.host.detector().has_lost(self.epoch());
        Error::unavailable("Redis has lost changes that it had acknowledged")
    }

    /// Reads the log to the end.
    #[boxed]
    async fn catch_up(&self) -> Result<()> {
        loop {
            let after = self.journal.known(self.epoch());
            let events = self.redis.log(after, PAGE).await?;
            let is_all = events.len() < PAGE;
            self.note_log(after, events)?;
            if is_all {
                return Ok(());
            }
        }
    }

    fn note_log(&self, after: Csn, events: Vec<Logged>) -> Result<()> {
        without_gap(after, &events)?;
        if self.journal.note(
            self.epoch(),
            None,
            WithLog {
                answer: (),
                after,
                events,
            },
        )? == Noted::Over
        {
            return self.serving();
        }
        self.advanced.notify_waiters();
        self.advance_replica();
        Ok(())
    }

    fn known(&self) -> Csn {
        self.journal.known(self.epoch())
    }

    /// Journals the reply to a read, along with the changes that it may reflect.
    async fn journal_read<T>(&self, reply: Result<WithLog<T>>) -> Result<T> {
        let reply = reply?;
        let is_all = reply.events.len() < PAGE;
        without_gap(reply.after, &reply.events)?;
        let answer = self.journal_answer(None, reply).await?;
        // If the page was full, the read may also reflect changes beyond it.
        if !is_all {
            self.catch_up().await?;
            self.serving()?;
        }
        Ok(answer)
    }
}

/// Fails if the log has dropped changes that this host hasn't seen yet.
fn without_gap(after: Csn, events: &[Logged]) -> Result<()> {
    match events.first() {
        Some(first) if first.csn.0 > after.0 + 1 => {
            let gap = Gap {
                from: Csn(after.0 + 1),
                to: Csn(first.csn.0 - 1),
            };
            let reason = format!("Redis dropped changes after {after} before this host could read them");
            Err(Error::Unavailable {
                reason,
                source: Some(gap.into()),
            })
        }
        _ => Ok(()),
    }
}

#[async_trait]
impl Engine for JournaledEngine {
    fn kind(&self) -> EngineKind {
        EngineKind::Redis
    }

    fn epoch(&self) -> Epoch {
        self.redis.epoch()
    }

    async fn step(&self, call: Call) -> Result<Vec<u8>> {
        self.serving()?;
        // If Redis runs the request and then fails, SQLite will need its texts, and the log only has their names.
        self.journal
            .intend(call.epoch, &call.client, call.request, &call.blobs)?;
        failpoint::reached("request/intended");
        loop {
            let known = self.known();
            match self.redis.step_with_log(&call, known).await? {
                Stepped::Done(reply) => {
                    failpoint::reached("request/answered");
                    // The request has run. If journaling fails, a retry will find out its outcome.
                    let request = call.request;
                    let unknown = |error: Error| Error::OutcomeUnknown {
                        request,
                        source: Some(error.into()),
                    };
                    return self
                        .journal_answer(Some((&call.client, request)), reply)
                        .await
                        .map_err(unknown);
                }
                // Redis has counted a later change. If the log doesn't have it, it's lost, and reading again would loop
                // forever.
                Stepped::Behind => self.catch_up_to(Csn(known.0 + 1)).await?,
                Stepped::Lost => return Err(self.has_lost()),
            }
        }
    }

    async fn fetch(&self, table: Table, keys: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.serving()?;
        self.journal_read(self.redis.fetch_with_log(table, keys, Some(self.known())).await)
            .await
    }

    async fn blobs(&self, names: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.serving()?;
        self.journal_read(self.redis.blobs_with_log(names, Some(self.known())).await)
            .await
    }

    async fn scan(&self, range: &Range, limit: usize) -> Result<Vec<Entry>> {
        self.serving()?;
        self.journal_read(self.redis.scan_with_log(range, limit, Some(self.known())).await)
            .await
    }

    async fn state(&self) -> Result<(State, Reading)> {
        self.serving()?;
        self.journal_read(self.redis.state_with_log(Some(self.known())).await)
            .await
    }

    async fn events(&self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        self.serving()?;
        let logged = self.redis.log(after, limit).await?;
        if let Some(last) = logged.last() {
            self.catch_up_to(last.csn).await?;
        }
        self.serving()?;

        let recent: Vec<Event> = logged.iter().map(Logged::event).collect::<Result<_>>()?;
        let first_in_redis = recent.first().map(|event| event.csn);
        if first_in_redis == Some(Csn(after.0.saturating_add(1))) {
            return Ok(recent);
        }

        // A failback copies only the end of the log to Redis, so the earlier events are only in the replica.
        let mut events = self.host.namespace().events(after, limit)?;
        events.retain(|event| first_in_redis.is_none_or(|first| event.csn < first));
        events.extend(recent);
        events.truncate(limit);
        Ok(events)
    }
}

/// The event log, delivered only as far as this host has journaled it, so that an event is never taken back.
#[derive(Debug)]
pub(crate) struct JournaledFeed {
    journaled: Arc<JournaledEngine>,
    feed: RedisFeed,
}

impl JournaledFeed {
    pub(crate) fn new(journaled: Arc<JournaledEngine>, feed: RedisFeed) -> Self {
        Self { journaled, feed }
    }
}

#[async_trait]
impl Feed for JournaledFeed {
    async fn follow(&self) -> Result<Box<dyn Follower>> {
        Ok(Box::new(JournaledFollower {
            journaled: Arc::clone(&self.journaled),
            follower: self.feed.follower().await?,
        }))
    }
}

#[derive(Debug)]
struct JournaledFollower {
    journaled: Arc<JournaledEngine>,
    follower: RedisFollower,
}

#[async_trait]
impl Follower for JournaledFollower {
    async fn next(&mut self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        let logged = self.follower.log(after, limit).await?;
        if let Some(last) = logged.last() {
            if self.journaled.known() < last.csn {
                self.journaled.catch_up_to(last.csn).await?;
            }
            self.journaled.serving()?;
        }
        logged.iter().map(Logged::event).collect()
    }
}
