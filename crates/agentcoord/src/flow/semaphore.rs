//! A semaphore that's shared by every process and machine in a workspace.
//!
//! Permit `N` of the semaphore `NAME` is an ordinary lock on `@NAME/N`, so crash recovery, revocation and failover work
//! as they do for any lock. A lock on `@NAME` itself acts as a gate. Only its holder looks for a permit, so requests
//! are granted in the order they were made.

use std::future::IntoFuture;
use std::ops::Deref;
use std::time::Duration;

use agentcoord_core::ids::Id;
use agentcoord_core::lock::{Grant, Lock, LockPath};
use agentcoord_core::{Error, Noun, Result};
use futures_util::future::select_all;
use tokio::time::Instant;

use crate::lock::{FileLock, LockBuilder};
use crate::session::{BuilderFuture, CoordinationClient};

const MAX_PERMITS: usize = 64;

impl CoordinationClient {
    /// Returns the semaphore called `name`, which lets up to `permits` holders (1 to 64) work at once.
    ///
    /// There's nothing to create or delete. If callers disagree about the number of permits, the largest applies.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let permit = coord.semaphore("ollama", 4).acquire().await?;
    /// // At most four callers get here at the same time.
    /// permit.release().await?;
    /// # Ok(coord.close().await?) }
    /// ```
    #[must_use]
    pub fn semaphore(&self, name: impl Into<String>, permits: usize) -> Semaphore {
        Semaphore {
            client: self.clone(),
            name: name.into(),
            permits,
        }
    }
}

/// Limits how many holders use something at once. See [`CoordinationClient::semaphore`].
#[derive(Clone, Debug)]
pub struct Semaphore {
    client: CoordinationClient,
    name: String,
    permits: usize,
}

impl Semaphore {
    /// Requests a permit. Await the builder to wait until one is free.
    ///
    /// Deadlocks over permits aren't detected, so avoid waiting for anything else while you hold one.
    pub fn acquire(&self) -> PermitBuilder {
        PermitBuilder {
            semaphore: self.clone(),
            intent: None,
            preferred: None,
            wait: Duration::MAX,
        }
    }

    /// Lists the permits that are in use, each with its slot number and its lock.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    #[doc(hidden)]
    pub async fn holders(&self) -> Result<Vec<(usize, Lock)>> {
        let prefix = format!("@{}/", self.name);
        let mut holders = Vec::new();

        for (path, state) in self.client.store().await?.locks().list().await? {
            let suffix = path.as_str().strip_prefix(&prefix);
            if let Some(slot) = suffix.and_then(|slot| slot.parse::<usize>().ok()) {
                holders.extend(state.holders.into_iter().map(|lock| (slot, lock)));
            }
        }
        Ok(holders)
    }

    fn validate(&self) -> Result<()> {
        if !(1..=MAX_PERMITS).contains(&self.permits) {
            let allowed = format!("1 to {MAX_PERMITS}");
            return Err(Error::invalid("permits", self.permits.to_string(), allowed));
        }

        if self.name.ends_with('/') || LockPath::parse(&format!("@{}", self.name)).is_err() {
            let allowed = "a name such as `ollama` or `tenant/42`";
            return Err(Error::invalid("name", &self.name, allowed));
        }
        Ok(())
    }
}

/// Builds a permit request. Await it to acquire the permit.
///
/// The request fails with `Held` if no permit becomes free in time.
///
/// # Cancel safety
/// Dropping the future withdraws the request, and releases any permit that was granted in the meantime. You lose your
/// place in the wait queue.
#[derive(Clone, Debug)]
#[must_use = "a permit is acquired when the request is awaited"]
pub struct PermitBuilder {
    semaphore: Semaphore,
    intent: Option<String>,
    preferred: Option<usize>,
    wait: Duration,
}

impl PermitBuilder {
    /// Sets what the permit is for. This is shown to anyone who's waiting.
    pub fn intent(mut self, intent: impl Into<String>) -> Self {
        self.intent = Some(intent.into());
        self
    }

    /// Asks for this [slot number](Permit::slot) if it's free.
    #[doc(hidden)]
    pub fn prefer(mut self, slot: usize) -> Self {
        self.preferred = Some(slot);
        self
    }

    /// Sets how long to wait. Pass zero to take a permit only if one is free right now. By default, there's no limit.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    async fn acquire(self) -> Result<Permit> {
        self.semaphore.validate()?;

        // Each request gets its own lane. In a shared one, a holder that asks for a second permit would be refused as
        // a deadlock, even though another permit might become free.
        let lane = format!("permit-{}", Id::random());
        let deadline = Instant::now().checked_add(self.wait);

        if !self.wait.is_zero()
            && let Some(permit) = self.wait_for_permit(&lane, deadline).await?
        {
            return Ok(permit);
        }

        // This can't jump the queue: a permit that someone is waiting for is handed over as it's released.
        let id = format!("@{}", self.semaphore.name);
        let (free, taken) = self.read_slots().await?;
        // A holder may have died, which only a request for its permit would find out.
        self.take_any([free, taken].concat(), &lane).await?.ok_or(Error::Held {
            noun: Noun::Lock,
            id,
            holder: None,
        })
    }

    async fn wait_for_permit(&self, lane: &str, deadline: Option<Instant>) -> Result<Option<Permit>> {
        let time_left = || deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));

        let gate = self
            .request(format!("@{}", self.semaphore.name), lane)
            .wait(time_left());
        let Some(_gate) = none_if_held(gate.await)? else {
            return Ok(None);
        };

        loop {
            let (free, _) = self.read_slots().await?;
            if let Some(permit) = self.take_any(free, lane).await? {
                return Ok(Some(permit));
            }
            if time_left().is_zero() {
                return Ok(None);
            }

            // Dropping the other requests withdraws them, and releases any permit they were granted in the meantime.
            let requests = (1..=self.semaphore.permits).map(|slot| self.request_slot(slot, lane).wait(time_left()));
            let (first, index, _) = select_all(requests.map(IntoFuture::into_future)).await;
            if let Some(lock) = none_if_held(first)? {
                return Ok(Some(Permit { lock, slot: index + 1 }));
            }
        }
    }

    /// Returns the slots that look free and those that look taken, in order of preference.
    async fn read_slots(&self) -> Result<(Vec<usize>, Vec<usize>)> {
        let folder = format!("@{}", self.semaphore.name);
        let taken = self.semaphore.client.store().await?.taken_paths(&folder).await?;

        let mut slots: Vec<usize> = (1..=self.semaphore.permits).collect();
        slots.sort_by_cached_key(|slot| Some(*slot) != self.preferred);
        Ok(slots
            .iter()
            .partition(|slot| !taken.contains(&format!("{folder}/{slot}"))))
    }

    async fn take_any(&self, slots: Vec<usize>, lane: &str) -> Result<Option<Permit>> {
        for slot in slots {
            if let Some(lock) = none_if_held(self.request_slot(slot, lane).await)? {
                return Ok(Some(Permit { lock, slot }));
            }
        }
        Ok(None)
    }

    fn request_slot(&self, slot: usize, lane: &str) -> LockBuilder {
        self.request(format!("@{}/{slot}", self.semaphore.name), lane)
    }

    fn request(&self, path: String, lane: &str) -> LockBuilder {
        let mut request = self.semaphore.client.lock_file(path).lane(lane);
        request.semaphore = LockPath::parse(&format!("@{}", self.semaphore.name)).ok();
        match &self.intent {
            Some(intent) => request.intent(intent),
            None => request,
        }
    }
}

fn none_if_held(outcome: Result<FileLock>) -> Result<Option<FileLock>> {
    match outcome {
        Err(Error::Held { .. }) => Ok(None),
        outcome => outcome.map(Some),
    }
}

impl IntoFuture for PermitBuilder {
    type Output = Result<Permit>;
    type IntoFuture = BuilderFuture<'static, Permit>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.acquire())
    }
}

/// A held permit. It's a [`FileLock`], so dropping it releases it in the background.
#[derive(Debug)]
#[must_use = "a permit is released when it is dropped"]
pub struct Permit {
    lock: FileLock,
    slot: usize,
}

impl Permit {
    /// Returns a number from 1 up that no other holder has, which is handy for choosing a port or a database.
    #[must_use]
    #[doc(hidden)]
    pub fn slot(&self) -> usize {
        self.slot
    }

    /// Releases the permit and waits for confirmation.
    ///
    /// # Errors
    /// The same as [`FileLock::release`].
    pub async fn release(self) -> Result<()> {
        self.lock.release().await
    }

    /// Returns the permit's lock, which the caller then has to release.
    #[doc(hidden)]
    #[must_use]
    pub fn into_grant(self) -> Grant {
        self.lock.into_grant()
    }
}

impl Deref for Permit {
    type Target = FileLock;

    fn deref(&self) -> &FileLock {
        &self.lock
    }
}
