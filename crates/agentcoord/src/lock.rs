//! File locks of an agent.

use std::future::IntoFuture;
use std::panic::Location;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use agentcoord_core::error::Noun;
use agentcoord_core::ids::Token;
use agentcoord_core::lock::{Acquire, AcquireLock, Grant, LockMode, LockPath, ReleaseLock, RenewLock};
use agentcoord_core::op::Verb;
use agentcoord_core::owner::Lane;
use agentcoord_core::store::Backend;
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Result, boxed};
use tokio::time::Instant;

use crate::connection::{Cancellation, News, SAFETY, TakenHere};
use crate::lock_paths::lock_paths;
use crate::session::{CoordinationClient, Pending, Standing, waits};

impl CoordinationClient {
    /// Describes a lock on one file. Awaiting it acquires the lock; see [`LockBuilder::wait`] for waiting in the queue.
    ///
    /// The path is relative to the session's directory, or absolute, or an `@name`; it must lie in the worktree. With a
    /// trailing `/` it is the directory with everything below it. `*`, `?` and `**` match existing files.
    ///
    /// Each lock excludes all others, also those of this client, as a tokio `Mutex` does. A lock that is acquired
    /// through [`FileLock::lock_file`] does not conflict with the lock that it is acquired through.
    #[track_caller]
    pub fn lock_file(&self, path: impl Into<String>) -> LockBuilder {
        self.lock_files([path])
    }

    /// Describes one lock on several files: all or none, with one fencing token.
    #[track_caller]
    pub fn lock_files<P: Into<String>>(&self, paths: impl IntoIterator<Item = P>) -> LockBuilder {
        LockBuilder::new(self.clone(), Lane::default(), paths)
    }

    /// Waits until a lock of this session has another standing than `known`, and returns it.
    ///
    /// # Cancel safety
    /// Cancel-safe.
    #[cfg_attr(not(document_internals), doc(hidden))]
    pub async fn standing_of(&self, lock: &Grant, known: Standing) -> Standing {
        let (mut worse, mut session) = (self.standing(), self.standing());
        let asked = async {
            let mut news = News::about(Some(&lock.ticket), self.connection());
            loop {
                match self.holds(lock).await {
                    Ok(false) => return Standing::Ended,
                    Ok(true) if *session.borrow_and_update() < known => return Standing::Live,
                    // A failed check says nothing about the lock.
                    Ok(true) | Err(_) => {}
                }
                tokio::select! {
                    () = news.next(SAFETY) => {}
                    _ = session.changed() => {}
                }
            }
        };
        tokio::select! {
            session = worse.wait_for(|now| *now > known) => session.map_or(Standing::Ended, |now| *now),
            now = asked => now,
        }
    }

    /// Asks the store whether a lock still covers all its paths.
    #[boxed]
    async fn holds(&self, lock: &Grant) -> Result<bool> {
        // Listens before it asks, so that no change is missed.
        self.connection().subscribe_to_tickets().await?;
        let store = self.store().await?;
        for path in &lock.paths {
            if !store.locks().verify(path, lock.token).await?.current {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// A lock to be acquired. Await it.
#[derive(Clone, Debug)]
#[must_use = "a lock is taken when it is awaited"]
pub struct LockBuilder {
    client: CoordinationClient,
    within: Lane,
    lane: Option<String>,
    paths: Vec<String>,
    intent: Option<String>,
    ttl: Option<Duration>,
    wait: Duration,
    mode: LockMode,
    at: &'static Location<'static>,
}

impl LockBuilder {
    /// Creates a request for a lock on some files within a lane of a session.
    #[track_caller]
    pub(crate) fn new<P: Into<String>>(
        client: CoordinationClient,
        within: Lane,
        paths: impl IntoIterator<Item = P>,
    ) -> Self {
        Self {
            client,
            within,
            lane: None,
            paths: paths.into_iter().map(Into::into).collect(),
            intent: None,
            ttl: None,
            wait: Duration::ZERO,
            mode: LockMode::Exclusive,
            at: Location::caller(),
        }
    }

    /// Sets the purpose; shown to agents that wait for the lock.
    pub fn intent(mut self, intent: impl Into<String>) -> Self {
        self.intent = Some(intent.into());
        self
    }

    /// Sets the time to live, which begins when the lock is granted. Default: the lock lasts as long as the session.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self
    }

    /// Sets how long to wait in the queue; `Duration::MAX` is without limit. Default: not at all.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    /// Makes the lock shared: other shared locks on the same files are possible. It cannot be upgraded; release it
    /// first.
    pub fn shared(mut self) -> Self {
        self.mode = LockMode::Shared;
        self
    }

    /// Names the task of this program that requests the lock. Deadlocks are detected between agents and between lanes,
    /// not between two tasks of one lane.
    pub fn lane(mut self, lane: impl Into<String>) -> Self {
        self.lane = Some(lane.into());
        self
    }

    /// Waits until the files are free, and acquires nothing: no other lock holds them, and no earlier request waits for
    /// them. It blocks no later request, so the files may be locked again when this returns.
    ///
    /// # Errors
    /// `Held` when they were not free in time, `Deadlock` when the holder waits for a lock of this lane, `Stale` when
    /// the session has ended.
    ///
    /// # Cancel safety
    /// Cancel-safe: dropped, it leaves the queue.
    pub async fn until_free(self) -> Result<()> {
        let body = self.request()?;
        let (connection, actor) = (self.client.connection(), self.client.actor());
        match self
            .warn_of_own_locks(&body.paths, connection.wait_free(actor, body.clone().into()))
            .await?
        {
            Acquire::Free => Ok(()),
            outcome => Err(self.refusal(&body.paths, outcome)),
        }
    }

    fn request(&self) -> Result<AcquireLock> {
        static GUARDS: AtomicU64 = AtomicU64::new(1);
        let root = &self.client.connection().config().root;
        let mut body = AcquireLock::new(lock_paths(root, self.client.cwd(), &self.paths)?);
        let named = self.lane.as_deref().map(Lane::named).transpose()?;
        // Each guard is an owner of its own: an owner that asks again would get the lock that it has, and two guards
        // would share it.
        body.lane = named
            .as_ref()
            .unwrap_or(&self.within)
            .guard(GUARDS.fetch_add(1, Ordering::Relaxed));
        body.intent.clone_from(&self.intent);
        body.ttl = self.ttl.map(millis);
        body.wait = waits(self.wait);
        body.mode = self.mode;
        Ok(body)
    }

    async fn take(self) -> Result<FileLock> {
        let body = self.request()?;
        let (connection, actor) = (self.client.connection(), self.client.actor());
        // Locks of dropped guards are released first. This request could be refused because of one that is about to go.
        tokio::select! {
            () = connection.cancellations().all_over() => {}
            () = self.client.lost() => {}
            () = tokio::time::sleep(self.wait.max(connection.config().patience)) => {
                return Err(Error::unavailable("locks that were dropped earlier could not be released yet"));
            }
        }
        // Counted from before the request is sent, so that the deadline here is never later than the engine's.
        let sent = Instant::now();
        match self
            .warn_of_own_locks(&body.paths, connection.acquire(actor, body.clone()))
            .await?
        {
            Acquire::Granted(lock) => {
                let taken = connection.taken().add(lock.paths.clone(), self.at);
                let deadline = self.ttl.map(|ttl| sent + ttl);
                Ok(FileLock {
                    client: self.client,
                    lane: body.lane,
                    lock,
                    deadline,
                    released: false,
                    _taken: taken,
                })
            }
            outcome => Err(self.refusal(&body.paths, outcome)),
        }
    }

    /// Waits for an answer. If that takes long and this process holds one of the paths, logs where that lock was
    /// acquired: a task that waits for its own lock waits for ever, and looks like two tasks in turn.
    async fn warn_of_own_locks<T>(&self, paths: &[LockPath], answer: impl Future<Output = T>) -> T {
        tokio::pin!(answer);
        tokio::select! {
            answer = &mut answer => return answer,
            () = tokio::time::sleep(SAFETY) => {}
        }
        if let Some((path, at)) = self.client.connection().taken().overlapping(paths) {
            tracing::warn!(
                "{} waits for {path}, which this program locked at {at}; if one task needs both locks, acquire the \
                 second one through the first: lock.lock_file(..)",
                self.at
            );
        }
        answer.await
    }

    fn refusal(&self, paths: &[LockPath], outcome: Acquire) -> Error {
        let first = paths.first().map(ToString::to_string).unwrap_or_default();
        match outcome {
            Acquire::Contended { conflicts } => {
                let conflict = conflicts.first();
                let id = conflict.map_or(first, |conflict| conflict.path.to_string());
                Error::Held {
                    noun: Noun::Lock,
                    id,
                    holder: conflict.map(|conflict| conflict.name.clone()),
                }
            }
            Acquire::Deadlock { cycle } => Error::Deadlock { cycle },
            _ if self.client.is_lost() => self.client.lost_session(),
            // The wait has timed out.
            _ => Error::Held {
                noun: Noun::Lock,
                id: first,
                holder: None,
            },
        }
    }
}

impl IntoFuture for LockBuilder {
    type Output = Result<FileLock>;
    type IntoFuture = Pending<'static, FileLock>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.take())
    }
}

/// A held lock. Dropping it releases it in the background; [`FileLock::release`] waits.
#[derive(Debug)]
#[must_use = "a lock that is dropped at once protects nothing"]
pub struct FileLock {
    client: CoordinationClient,
    lane: Lane,
    lock: Grant,
    deadline: Option<Instant>,
    released: bool,
    _taken: TakenHere,
}

impl FileLock {
    /// Describes a lock that does not conflict with this one, for work on the same or more files while this lock is
    /// held.
    #[track_caller]
    pub fn lock_file(&self, path: impl Into<String>) -> LockBuilder {
        self.lock_files([path])
    }

    /// Describes one lock on several files that does not conflict with this one.
    #[track_caller]
    pub fn lock_files<P: Into<String>>(&self, paths: impl IntoIterator<Item = P>) -> LockBuilder {
        LockBuilder::new(self.client.clone(), self.lane.clone(), paths)
    }

    /// Hands the duty to release the lock over to the caller.
    pub(crate) fn into_grant(mut self) -> Grant {
        self.released = true;
        self.lock.clone()
    }

    /// Returns the id of the lock, by which AgentCoord knows it.
    #[must_use]
    pub fn number(&self) -> Token {
        self.lock.number
    }

    /// Returns the fencing token. Pass it to the protected resource, so that it can refuse a holder that was suspended
    /// too long.
    #[must_use]
    pub fn token(&self) -> Token {
        self.lock.token
    }

    /// Returns the paths in their canonical form, relative to the root of the worktree.
    #[must_use]
    pub fn paths(&self) -> &[LockPath] {
        &self.lock.paths
    }

    /// Returns when the lock expires; none when it lasts as long as the session.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Resolves when the lock is, or may be, no longer held: its deadline has passed, its session has ended or is in
    /// doubt, or a person has revoked it.
    pub async fn lost(&self) {
        let deadline = async {
            match self.deadline {
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.client.standing_of(&self.lock, Standing::Live) => {}
            () = deadline => {}
        }
    }

    /// Runs a verb as this session under this lock: a write to tasks, threads, approvals or the audit log is refused
    /// when the lock is no longer held.
    ///
    /// # Errors
    /// `Stale` when the lock has ended, and then nothing was written; those of the verb.
    ///
    /// # Cancel safety
    /// As [`CoordinationClient::run`].
    pub async fn run<V: Verb>(&self, body: V) -> Result<V::Reply> {
        self.client
            .connection()
            .under(self.lock.number)
            .run(self.client.actor(), body)
            .await
    }

    /// Sets the deadline to `ttl` from now.
    ///
    /// # Errors
    /// `Stale` when the lock is no longer held.
    pub async fn renew(&mut self, ttl: Duration) -> Result<()> {
        let sent = Instant::now();
        let body = RenewLock {
            number: self.lock.number,
            ttl: Some(millis(ttl)),
        };
        self.client.run(body).await?;
        self.deadline = Some(sent + ttl);
        Ok(())
    }

    /// Releases the lock and waits until that is done.
    ///
    /// # Errors
    /// `Stale` when the lock was no longer held: another agent may have written to the files meanwhile.
    pub async fn release(mut self) -> Result<()> {
        let body = ReleaseLock {
            number: self.lock.number,
            paths: Vec::new(),
        };
        let outcome = self.client.run(body).await;
        // Without an answer, the drop releases the lock in the background.
        self.released = !matches!(outcome, Err(Error::Unavailable { .. } | Error::OutcomeUnknown { .. }));
        outcome.map(drop)
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        if !self.released {
            let actor = self.client.actor().clone();
            self.client
                .connection()
                .cancel_later(Cancellation::Release(actor, self.lock.number));
        }
    }
}
