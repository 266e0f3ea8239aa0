//! File locks, which keep agents from overwriting each other's edits.
//!
//! [`CoordinationClient::lock_file`] returns a [`FileLock`]. To see who holds what, use [`FileLocks`].

use std::fmt;
use std::future::IntoFuture;
use std::panic::Location;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use agentcoord_core::error::Noun;
use agentcoord_core::lock::{Acquire, AcquireLock, Grant, ReleaseLock, RenewLock};
use agentcoord_core::op::Verb;
use agentcoord_core::owner::Lane;
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Result, boxed};
use futures_util::future::join;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::backend::connection::{Cancellation, RECHECK_INTERVAL, TicketWatcher};
use crate::paths::lock_paths::lock_paths;
pub use crate::paths::path_like::PathLike;
use crate::paths::path_like::paths_to_strings;
use crate::session::{
    BuilderFuture, CallSite, CoordinationClient, HeldLockEntry, Mark, MarkGuard, Standing, timeout_millis,
};

#[doc(inline)]
#[rustfmt::skip]
pub use agentcoord_core::{
    ids::Token,
    lock::{FileLocks, Lock, LockMode, LockPath, PathState},
};

impl CoordinationClient {
    /// Locks a file. Await the builder to acquire the lock. If it's already held, this fails immediately, unless you
    /// set [`LockBuilder::wait`].
    ///
    /// The path is a string or a `Path`. It can be absolute, relative to the session's directory, or an `@name`. Files
    /// must be inside the worktree. A trailing `/` locks a directory and everything in it, and the wildcards `*`, `?`
    /// and `**` match existing files.
    ///
    /// Like Tokio's `Mutex`, locks aren't reentrant, so two locks on the same file conflict even if they come from the
    /// same client. To nest locks, acquire the inner one with [`FileLock::lock_file`].
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use agentcoord::Error;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let lock = coord.lock_file("src/api.rs").intent("Add /health").await?;
    /// assert!(matches!(coord.lock_file("src/").await, Err(Error::Held { .. })));
    /// lock.release().await?;
    ///
    /// // A name locks something that isn't a file. This guard releases the lock when it's dropped.
    /// let _database = coord.lock_file("@database").wait(Duration::from_secs(60)).await?;
    /// # Ok(coord.close().await?) }
    /// ```
    #[track_caller]
    pub fn lock_file<Kind>(&self, path: impl PathLike<Kind>) -> LockBuilder {
        LockBuilder::new(self.clone(), None, [path.into_path()])
    }

    /// Locks several files atomically, so you get either all of them or none. They share one lock and fencing token.
    #[track_caller]
    pub fn lock_files<P: Into<String>>(&self, paths: impl IntoIterator<Item = P>) -> LockBuilder {
        LockBuilder::new(self.clone(), None, paths.into_iter().map(PathLike::into_path))
    }

    /// Waits until the standing of one of this session's locks differs from `known`, and returns the new standing.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    #[doc(hidden)]
    pub async fn standing_of(&self, lock: &Grant, known: Standing) -> Standing {
        // Standings are ordered from best to worst. A lock's standing can't be better than its session's.
        let mut session_watch = self.standing();
        let session_worsened = session_watch.wait_for(|standing| *standing > known);
        let lock_changed = self.wait_until_ended_or_confirmed(lock, known, self.standing());

        tokio::select! {
            session = session_worsened => session.map_or(Standing::Ended, |standing| *standing),
            standing = lock_changed => standing,
        }
    }

    /// Keeps checking a lock until it has ended, or until one that was in doubt turns out to be live.
    async fn wait_until_ended_or_confirmed(
        &self,
        lock: &Grant,
        known: Standing,
        mut session: watch::Receiver<Standing>,
    ) -> Standing {
        let mut ticket = TicketWatcher::new(Some(&lock.ticket), self.connection());

        loop {
            match self.is_lock_held(lock).await {
                Ok(false) => return Standing::Ended,
                Ok(true) => {
                    let has_session_recovered = *session.borrow_and_update() < known;
                    if has_session_recovered {
                        return Standing::Live;
                    }
                }
                // A failed check says nothing about the lock.
                Err(_) => {}
            }

            tokio::select! {
                () = ticket.wait(RECHECK_INTERVAL) => {}
                _ = session.changed() => {}
            }
        }
    }

    /// Asks the backend whether a lock still covers all of its paths.
    #[boxed]
    async fn is_lock_held(&self, lock: &Grant) -> Result<bool> {
        // Subscribe before checking, so that we don't miss a change.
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

/// Builds a lock request. Await it to acquire the lock.
///
/// # Cancel safety
/// Dropping the future withdraws the request, and releases the lock if it was granted in the meantime. You lose your
/// place in the wait queue.
#[derive(Clone, Debug)]
#[must_use = "a lock is taken when it is awaited"]
pub struct LockBuilder {
    client: CoordinationClient,
    /// The lane of the claim or guard that the lock is nested in.
    parent_lane: Option<Lane>,
    lane: Option<String>,
    paths: Vec<PathBuf>,
    intent: Option<String>,
    ttl: Option<Duration>,
    wait: Duration,
    mode: LockMode,
    caller: CallSite,
    /// The gate of the semaphore that this request is part of.
    pub(crate) semaphore: Option<LockPath>,
}

impl LockBuilder {
    /// Creates a request to lock `paths` within one of the session's lanes.
    #[track_caller]
    pub(crate) fn new(
        client: CoordinationClient,
        parent_lane: Option<Lane>,
        paths: impl IntoIterator<Item = PathBuf>,
    ) -> Self {
        Self {
            client,
            parent_lane,
            lane: None,
            paths: paths.into_iter().collect(),
            intent: None,
            ttl: None,
            wait: Duration::ZERO,
            mode: LockMode::Exclusive,
            caller: CallSite::Rust(Location::caller()),
            semaphore: None,
        }
    }

    /// Names the line that asks for the lock, in a program that isn't written in Rust.
    #[doc(hidden)]
    pub fn called_from(mut self, location: String) -> Self {
        self.caller = CallSite::Foreign(location);
        self
    }

    /// Sets what the lock is for. This is shown to agents that are waiting for it.
    pub fn intent(mut self, intent: impl Into<String>) -> Self {
        self.intent = Some(intent.into());
        self
    }

    /// Makes the lock expire this long after it's granted. By default, it lasts as long as the session.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self
    }

    /// Sets how long to wait for the lock. Pass `Duration::MAX` to wait indefinitely. The default is not to wait.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    /// Requests a shared lock, which can coexist with other shared locks on the same files. It can't be upgraded, so
    /// release it before you request an exclusive lock.
    pub fn shared(mut self) -> Self {
        self.mode = LockMode::Shared;
        self
    }

    /// Requests the lock in a named lane. Deadlocks are detected between lanes, on the assumption that a lane doesn't
    /// release its locks while it waits for another.
    ///
    /// By default, each Tokio task is a lane. Name them yourself if one task runs independent futures that take locks,
    /// as with `join!`, or if a job moves its locks from one task to another.
    pub fn lane(mut self, lane: impl Into<String>) -> Self {
        self.lane = Some(lane.into());
        self
    }

    fn build_request(&self) -> Result<AcquireLock> {
        static NEXT_GUARD_ID: AtomicU64 = AtomicU64::new(1);

        let root = &self.client.connection().config().root;
        let paths = lock_paths(root, self.client.cwd(), &paths_to_strings(&self.paths)?)?;
        let mut request = AcquireLock::new(paths);

        let lane = match (&self.lane, &self.parent_lane) {
            (Some(name), _) => Lane::named(name)?,
            (None, Some(parent_lane)) => parent_lane.clone(),
            (None, None) => current_lane()?,
        };

        // Give each guard its own owner. An owner that asks twice gets back the lock it already holds, so two guards
        // would end up sharing one lock.
        request.lane = lane.guard(NEXT_GUARD_ID.fetch_add(1, Ordering::Relaxed));
        request.intent.clone_from(&self.intent);
        request.ttl = self.ttl.map(millis);
        request.wait = timeout_millis(self.wait);
        request.mode = self.mode;
        Ok(request)
    }

    async fn acquire(self) -> Result<FileLock> {
        let request = self.build_request()?;
        let connection = self.client.connection();

        // Wait for dropped guards to release their locks, so that this request isn't refused because of one of them.
        tokio::select! {
            () = connection.cancellations().wait_until_empty() => {}
            () = self.client.lost() => {}
            // Only give up once the wait is over and the backend has stopped making progress.
            _ = join(tokio::time::sleep(self.wait), connection.stalled()) => {
                return Err(Error::unavailable("timed out releasing locks that were dropped earlier"));
            }
        }

        // Start the clock before sending the request, so that our deadline is never later than the backend's.
        let sent_at = Instant::now();
        let resources = self
            .semaphore
            .clone()
            .map_or_else(|| request.paths.clone(), |gate| vec![gate]);
        let _call = self.client.mark(Mark::Call(resources.clone()));
        let reply = connection.acquire(self.client.actor(), request.clone());
        let grant = match self.warn_about_own_locks(&request.paths, reply).await? {
            Acquire::Granted(grant) => grant,
            outcome => return Err(self.to_error(&request.paths, outcome)),
        };

        let handler = self
            .client
            .calling_handler()
            .filter(|_| self.semaphore.is_none())
            .map(|handler| handler.token);
        let taken = self.client.held_locks().add(
            grant.paths.clone(),
            self.mode,
            request.lane.clone(),
            self.caller,
            handler,
        );
        // Holding a semaphore's gate is only a way of waiting for a permit.
        let is_gate = self.semaphore.as_ref() == request.paths.first();
        Ok(FileLock {
            _hold: if is_gate {
                None
            } else {
                self.client.mark(Mark::Hold(resources))
            },
            client: self.client,
            lane: request.lane,
            grant,
            deadline: self.ttl.map(|ttl| sent_at + ttl),
            is_released: false,
            _taken: taken,
        })
    }

    /// Waits for a reply. If that takes a while and this session holds one of the paths, logs where that lock was
    /// acquired. A task that waits for its own lock will wait forever, but we can't tell that apart from two tasks
    /// taking turns, so each line only gets one warning.
    async fn warn_about_own_locks<T>(&self, paths: &[LockPath], reply: impl Future<Output = T>) -> T {
        // It's normal to wait for a permit while another part of the program has one.
        if self.semaphore.is_some() {
            return reply.await;
        }

        tokio::pin!(reply);
        tokio::select! {
            reply = &mut reply => return reply,
            () = tokio::time::sleep(RECHECK_INTERVAL) => {}
        }

        let held_locks = self.client.held_locks();
        if let Some((path, at)) = held_locks.find_conflict(paths, self.mode)
            && held_locks.record_warning(&self.caller)
        {
            tracing::warn!(
                "{} is waiting for {path}, which this program locked at {at}; if one task needs both locks, acquire \
                 the second through the first, with lock.lock_file(..)",
                self.caller
            );
        }
        reply.await
    }

    /// Builds the error for a request that wasn't granted.
    fn to_error(&self, paths: &[LockPath], outcome: Acquire) -> Error {
        let blocker = match outcome {
            Acquire::Contended { conflicts } => conflicts
                .first()
                .map(|conflict| (conflict.path.to_string(), conflict.name.clone())),
            Acquire::Deadlock { cycle } => return Error::Deadlock { cycle },
            _ if self.client.is_lost() => return self.client.stale_session_error(),
            // The wait has timed out.
            _ => {
                let own_lock = self.client.held_locks().find_conflict(paths, self.mode);
                own_lock.map(|(path, _)| (path.to_string(), format!("{} (your own session)", self.client.name())))
            }
        };

        let (path, holder) = blocker.unzip();
        let first_path = paths.first().map(ToString::to_string);
        Error::Held {
            noun: Noun::Lock,
            id: path.or(first_path).unwrap_or_default(),
            holder,
        }
    }
}

/// Returns the lane of the Tokio task that's running, or of the thread if it's in `block_on`. If tasks shared a lane,
/// one that waits for a lock would seem to hold the locks of all the others.
fn current_lane() -> Result<Lane> {
    static NEXT_THREAD_ID: AtomicU64 = AtomicU64::new(1);
    thread_local!(static THREAD_ID: u64 = NEXT_THREAD_ID.fetch_add(1, Ordering::Relaxed));

    let name = match tokio::task::try_id() {
        Some(task) => format!("tokio-task-{task}"),
        None => THREAD_ID.with(|thread| format!("tokio-thread-{thread}")),
    };
    Lane::named(&name)
}

impl IntoFuture for LockBuilder {
    type Output = Result<FileLock>;
    type IntoFuture = BuilderFuture<'static, FileLock>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.acquire())
    }
}

/// A guard for a held lock. Dropping it releases the lock in the background. To wait until the lock is released, call
/// [`FileLock::release`].
#[must_use = "the lock is released as soon as it is dropped"]
pub struct FileLock {
    client: CoordinationClient,
    lane: Lane,
    grant: Grant,
    deadline: Option<Instant>,
    is_released: bool,
    _taken: HeldLockEntry,
    _hold: Option<MarkGuard>,
}

impl fmt::Debug for FileLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileLock")
            .field("paths", &self.paths())
            .field("token", &self.token())
            .finish_non_exhaustive()
    }
}

impl FileLock {
    /// Requests a nested lock, which doesn't conflict with this one. Use it to lock the same file again, or another
    /// one, while you hold this lock.
    #[track_caller]
    pub fn lock_file<Kind>(&self, path: impl PathLike<Kind>) -> LockBuilder {
        LockBuilder::new(self.client.clone(), Some(self.lane.clone()), [path.into_path()])
    }

    /// Like [`FileLock::lock_file`], but locks several files atomically.
    #[track_caller]
    pub fn lock_files<P: Into<String>>(&self, paths: impl IntoIterator<Item = P>) -> LockBuilder {
        LockBuilder::new(
            self.client.clone(),
            Some(self.lane.clone()),
            paths.into_iter().map(PathLike::into_path),
        )
    }

    /// Makes the caller responsible for releasing the lock.
    pub(crate) fn into_grant(mut self) -> Grant {
        self.is_released = true;
        self.grant.clone()
    }

    /// Returns the number that identifies this lock.
    #[must_use]
    pub fn number(&self) -> Token {
        self.grant.number
    }

    /// Returns the fencing token. Pass it to the resource you're protecting, so that the resource can reject a holder
    /// that was paused for too long and lost the lock.
    #[must_use]
    pub fn token(&self) -> Token {
        self.grant.token
    }

    /// Returns the locked paths in canonical form, relative to the worktree root.
    #[must_use]
    pub fn paths(&self) -> &[LockPath] {
        &self.grant.paths
    }

    /// Returns when the lock expires, or `None` if it lasts as long as the session.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Waits until the lock is lost, or may have been. That happens when it expires, when a person revokes it, or when
    /// its session ends or can no longer be confirmed.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    pub async fn lost(&self) {
        let deadline = async {
            match self.deadline {
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.client.standing_of(&self.grant, Standing::Live) => {}
            () = deadline => {}
        }
    }

    /// Sends a raw request as this session, guarded by this lock. Writes to tasks, threads, approvals and the audit log
    /// are refused if the lock is no longer held.
    ///
    /// # Errors
    /// `Stale` if the lock is no longer held, in which case nothing is written. Otherwise, any error that the request
    /// itself returns.
    ///
    /// # Cancel safety
    /// The same as [`CoordinationClient::run`].
    pub async fn run<V: Verb>(&self, request: V) -> Result<V::Reply> {
        let connection = self.client.connection().under(self.grant.number);
        let _call = self.client.begin_call();
        connection.run(self.client.actor(), request).await
    }

    /// Renews the lock, so that it expires `ttl` from now.
    ///
    /// # Errors
    /// `Stale` if the lock is no longer held.
    pub async fn renew(&mut self, ttl: Duration) -> Result<()> {
        let sent_at = Instant::now();
        let request = RenewLock {
            number: self.grant.number,
            ttl: Some(millis(ttl)),
        };

        self.client.run(request).await?;
        self.deadline = Some(sent_at + ttl);
        Ok(())
    }

    /// Releases the lock and waits for confirmation.
    ///
    /// # Errors
    /// `Stale` if the lock had already been lost, which means that another agent may have changed the files.
    ///
    /// # Cancel safety
    /// If you drop the future, the lock is released in the background.
    pub async fn release(mut self) -> Result<()> {
        let request = ReleaseLock {
            number: self.grant.number,
            paths: Vec::new(),
        };
        let outcome = self.client.run(request).await;
        // Only record the release now. After a failover, the heartbeat repeats the recorded releases, and if it got
        // there first, this call would report the lock as lost.
        self.remember_release();

        // If there was no reply, leave it to `Drop` to release the lock in the background.
        self.is_released = !matches!(outcome, Err(Error::Unavailable { .. } | Error::OutcomeUnknown { .. }));
        outcome.map(drop)
    }

    fn remember_release(&self) {
        self.client
            .connection()
            .cancellations()
            .remember_release(self.grant.number);
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        if !self.is_released {
            self.remember_release();
            let release = Cancellation::Release(self.client.actor().clone(), self.grant.number);
            self.client.connection().cancel_later(release);
        }
    }
}
