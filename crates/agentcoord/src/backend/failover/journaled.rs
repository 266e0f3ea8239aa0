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
use agentcoord_fs::journal::RecordOutcome;
use agentcoord_fs::{Journal, Syncer};
use agentcoord_redis::{RedisEngine, RedisFeed, RedisFollower, StepOutcome};
use agentcoord_system::spawn::spawn;
use async_trait::async_trait;
use tokio::sync::{Mutex, Notify};

use super::replicate;
use crate::backend::host::Host;

/// How many events are read at a time.
const PAGE_SIZE: usize = 256;
/// How long a reply waits for earlier changes, which other tasks in this process are usually in the middle of
/// journaling.
const REORDER_TIMEOUT: Duration = Duration::from_millis(2);
/// The delay between checks for whether the replica is behind.
const REPLICA_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The backend for a Redis namespace that this host may take over.
#[derive(Debug)]
pub(crate) struct JournaledEngine {
    redis: Arc<RedisEngine>,
    host: Host,
    journal: Journal,
    syncer: Option<Syncer>,
    /// Notified when the journal has advanced.
    advanced: Notify,
    /// Held by the task that advances the replica.
    advancing: Arc<Mutex<()>>,
}

impl JournaledEngine {
    /// Creates the backend. The journal must already have begun its epoch.
    pub(crate) fn new(redis: Arc<RedisEngine>, host: Host, journal: Journal) -> Self {
        Self {
            syncer: Syncer::new(
                host.namespace(),
                redis.epoch(),
                ModeEngine::Redis,
                host.config().durability,
            ),
            redis,
            host,
            journal,
            advanced: Notify::new(),
            advancing: Arc::default(),
        }
    }

    /// Fails if Redis is no longer active. Called before sending a request and after journaling its reply.
    fn ensure_active(&self) -> Result<()> {
        let epoch = self.epoch();
        let mode_word = self.host.namespace().mode_word();
        if mode_word.is_some_and(|word| word.serves(epoch, ModeEngine::Redis)) {
            return Ok(());
        }

        Err(Error::Fenced {
            epoch,
            reason: "this workspace has switched backends".to_owned(),
        })
    }

    /// Journals a reply and returns it once it's safe to act on.
    async fn journal_reply<T>(&self, request: Option<(&Id, RequestNo)>, reply: WithLog<T>) -> Result<T> {
        let epoch = self.epoch();
        let WithLog { answer, after, events } = reply;
        let last = events.last().map_or(after, |logged| logged.csn);

        let changes = WithLog {
            answer: (),
            after,
            events,
        };
        match self.journal.record_reply(epoch, request, changes)? {
            RecordOutcome::Stored => self.advanced.notify_waiters(),
            // Replies can arrive out of order, and a failover couldn't apply this one without the earlier events.
            RecordOutcome::OutOfOrder(_) => self.wait_for_journal(last).await?,
            RecordOutcome::StaleEpoch => self.ensure_active()?,
        }
        failpoint::reached("request/noted");

        // A failover changes the mode word before it reads the journals. So as long as the word still names Redis, no
        // failover can miss this reply.
        self.ensure_active()?;
        failpoint::reached("request/confirmed");

        self.advance_replica();
        Ok(answer)
    }

    /// Advances the replica in the background if the journal is large, in case there's no leader.
    fn advance_replica(&self) {
        if !self.journal.is_oversized() {
            return;
        }
        let Ok(guard) = Arc::clone(&self.advancing).try_lock_owned() else {
            return;
        };

        let host = self.host.clone();
        let redis = Arc::clone(&self.redis);
        let known = self.last_journaled();
        spawn(async move {
            if let Err(error) = replicate::advance_to(&host, &redis, known).await {
                tracing::debug!(%error, "the replica is behind");
            }

            // Hold the lock a little longer, because every reply ends up here while the journal is large.
            tokio::time::sleep(REPLICA_CHECK_INTERVAL).await;
            drop(guard);
        });
    }

    /// Waits until the journal contains all changes up to `last`.
    #[boxed]
    async fn wait_for_journal(&self, last: Csn) -> Result<()> {
        let deadline = tokio::time::Instant::now() + REORDER_TIMEOUT;

        loop {
            // Register before checking, so that no progress is missed in between.
            let advanced = self.advanced.notified();
            if self.last_journaled() >= last {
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
        if self.last_journaled() >= last {
            Ok(())
        } else {
            Err(self.report_loss())
        }
    }

    /// Reports that Redis has lost acknowledged changes. Waiting won't bring them back.
    fn report_loss(&self) -> Error {
        self.host.detector().record_loss(self.epoch());
        Error::unavailable("Redis has lost changes that it had acknowledged")
    }

    /// Reads the log to the end.
    #[boxed]
    async fn catch_up(&self) -> Result<()> {
        loop {
            let after = self.last_journaled();
            let events = self.redis.read_log(after, PAGE_SIZE).await?;
            let is_last_page = events.len() < PAGE_SIZE;

            self.journal_events(after, events)?;
            if is_last_page {
                return Ok(());
            }
        }
    }

    fn journal_events(&self, after: Csn, events: Vec<Logged>) -> Result<()> {
        self.ensure_no_gap(&events)?;

        let changes = WithLog {
            answer: (),
            after,
            events,
        };
        if self.journal.record_reply(self.epoch(), None, changes)? == RecordOutcome::StaleEpoch {
            return self.ensure_active();
        }

        self.advanced.notify_waiters();
        self.advance_replica();
        Ok(())
    }

    /// Returns the last change that this host has journaled.
    fn last_journaled(&self) -> Csn {
        self.journal.high_watermark(self.epoch())
    }

    /// Journals the reply to a read, along with the changes that it may reflect.
    async fn journal_read<T>(&self, reply: WithLog<T>) -> Result<T> {
        let is_last_page = reply.events.len() < PAGE_SIZE;
        self.ensure_no_gap(&reply.events)?;
        let answer = self.journal_reply(None, reply).await?;

        // If the page was full, the read may also reflect changes beyond it.
        if !is_last_page {
            self.catch_up().await?;
            self.ensure_active()?;
        }
        Ok(answer)
    }

    /// Fails if the log has dropped changes that this host hasn't seen yet.
    fn ensure_no_gap(&self, events: &[Logged]) -> Result<()> {
        let Some(first) = events.first() else { return Ok(()) };

        // Look again, because another process may have journaled and trimmed some events while these were on their way.
        let after = self.last_journaled();
        if first.csn.0 <= after.0 + 1 {
            return Ok(());
        }

        let gap = Gap {
            from: Csn(after.0 + 1),
            to: Csn(first.csn.0 - 1),
        };
        Err(Error::Unavailable {
            reason: format!("Redis dropped changes after {after} before this host could read them"),
            source: Some(gap.into()),
        })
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
        self.ensure_active()?;

        // If Redis runs the request and then fails, SQLite will need its texts, and the log only has their names.
        self.journal
            .record_intent(call.epoch, &call.client, call.request, &call.blobs)?;
        failpoint::reached("request/intended");

        loop {
            let known = self.last_journaled();
            match self.redis.step_with_log(&call, known).await? {
                StepOutcome::Done(reply) => {
                    failpoint::reached("request/answered");
                    let mut journaled = self.journal_reply(Some((&call.client, call.request)), reply).await;
                    if journaled.is_ok() && Syncer::is_needed_for(&call) {
                        journaled = self.wait_for_disk().await.and(journaled);
                    }

                    // The request has run. If journaling failed, a retry will find out its outcome.
                    return journaled.map_err(|error| Error::OutcomeUnknown {
                        request: call.request,
                        source: Some(error.into()),
                    });
                }
                // Redis has counted a later change. If the log doesn't have it, it's lost, and reading again would loop
                // forever.
                StepOutcome::Behind => self.catch_up_to(Csn(known.0 + 1)).await?,
                StepOutcome::Lost => return Err(self.report_loss()),
            }
        }
    }

    async fn wait_for_disk(&self) -> Result<()> {
        match &self.syncer {
            Some(syncer) => syncer.wait_for(self.last_journaled()).await,
            None => Ok(()),
        }
    }

    fn is_on_disk(&self, csn: Csn) -> bool {
        self.syncer.as_ref().is_some_and(|syncer| syncer.has_synced(csn))
    }

    async fn fetch(&self, table: Table, keys: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.ensure_active()?;

        let known = self.last_journaled();
        let reply = self.redis.fetch_with_log(table, keys, Some(known)).await?;
        self.journal_read(reply).await
    }

    async fn blobs(&self, names: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.ensure_active()?;

        let known = self.last_journaled();
        let reply = self.redis.blobs_with_log(names, Some(known)).await?;
        self.journal_read(reply).await
    }

    async fn scan(&self, range: &Range, limit: usize) -> Result<Vec<Entry>> {
        self.ensure_active()?;

        let known = self.last_journaled();
        let reply = self.redis.scan_with_log(range, limit, Some(known)).await?;
        self.journal_read(reply).await
    }

    async fn count_after(&self, range: &Range, skip: usize, limit: usize) -> Result<usize> {
        self.ensure_active()?;

        let known = self.last_journaled();
        let reply = self.redis.scan_after_with_log(range, skip, limit, Some(known)).await?;
        Ok(self.journal_read(reply).await?.len())
    }

    async fn state(&self) -> Result<(State, Reading)> {
        self.ensure_active()?;

        let known = self.last_journaled();
        let reply = self.redis.state_with_log(Some(known)).await?;
        self.journal_read(reply).await
    }

    async fn events(&self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        self.search_events(after, limit, &[]).await
    }

    async fn search_events(&self, after: Csn, limit: usize, words: &[String]) -> Result<Vec<Event>> {
        self.ensure_active()?;
        let recent = self.redis.search_events(after, limit, words).await?;
        if let Some(last) = recent.last() {
            self.catch_up_to(last.csn).await?;
        }
        self.ensure_active()?;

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
        let logged = self.follower.next_logged(after, limit).await?;
        if let Some(last) = logged.last() {
            if self.journaled.last_journaled() < last.csn {
                self.journaled.catch_up_to(last.csn).await?;
            }
            self.journaled.ensure_active()?;
        }
        logged.iter().map(Logged::event).collect()
    }
}
