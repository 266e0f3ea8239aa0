//! Request numbers. Each of a process's mutations gets one, and a number is only handed out when its replay slot is
//! free.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use agentcoord_core::ids::{Id, RequestNo};
use agentcoord_core::limits::REPLAY_WINDOW;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Slots reserved for upkeep, so that the requests that free up slots never have to wait for one.
pub(super) const SPARE_SLOTS: usize = 8;

/// The request numbers of one client. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Requests {
    shared: Arc<Shared>,
    common: Arc<Semaphore>,
    spare: Arc<Semaphore>,
}

/// A callback that receives a client and one of its request numbers.
type OnResolved = dyn Fn(&Id, RequestNo) + Send + Sync;

struct Shared {
    client: Id,
    // Never held across an await.
    window: Mutex<Window>,
    on_resolved: Box<OnResolved>,
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared")
            .field("client", &self.client)
            .field("window", &self.window)
            .finish_non_exhaustive()
    }
}

#[derive(Debug, Default)]
struct Window {
    last: u64,
    /// The slots of unresolved numbers.
    taken: BTreeSet<u64>,
}

/// A number that has been handed out. Dropping it signals that its outcome is known, or will never be needed.
#[derive(Debug)]
pub(crate) struct RequestNumberGuard {
    pub(crate) number: RequestNo,
    shared: Arc<Shared>,
    /// Released after the slot.
    _permit: Option<OwnedSemaphorePermit>,
}

impl Requests {
    /// Starts numbering for a new client. `on_resolved` is called for each number once its outcome is no longer needed.
    pub(crate) fn new(on_resolved: impl Fn(&Id, RequestNo) + Send + Sync + 'static) -> Self {
        let slots = usize::try_from(REPLAY_WINDOW).unwrap_or(usize::MAX);

        Self {
            shared: Arc::new(Shared {
                client: Id::random(),
                window: Mutex::default(),
                on_resolved: Box::new(on_resolved),
            }),
            common: Arc::new(Semaphore::new(slots - SPARE_SLOTS)),
            spare: Arc::new(Semaphore::new(SPARE_SLOTS)),
        }
    }

    pub(crate) fn client(&self) -> &Id {
        &self.shared.client
    }

    /// Returns whether half the slots are taken.
    pub(crate) fn is_crowded(&self) -> bool {
        self.common.available_permits() as u64 <= REPLAY_WINDOW / 2
    }

    /// Returns the next number with a free slot, waiting if all slots are taken.
    pub(crate) async fn next(&self) -> RequestNumberGuard {
        self.allocate(&self.common).await
    }

    /// Returns a number for a cancellation or heartbeat, without waiting for other requests.
    pub(crate) async fn next_for_upkeep(&self) -> RequestNumberGuard {
        self.allocate(&self.spare).await
    }

    async fn allocate(&self, slots: &Arc<Semaphore>) -> RequestNumberGuard {
        // The semaphore is never closed.
        let permit = Arc::clone(slots).acquire_owned().await.ok();
        let number = RequestNo(self.shared.window.lock().allocate());

        RequestNumberGuard {
            number,
            shared: Arc::clone(&self.shared),
            _permit: permit,
        }
    }
}

fn slot(number: u64) -> u64 {
    number % REPLAY_WINDOW
}

impl Window {
    /// Returns the next number with a free slot. The caller has a permit, so there is one.
    fn allocate(&mut self) -> u64 {
        self.last += 1;
        // Skip the slots of unresolved numbers, or the new request would overwrite their reply.
        while !self.taken.insert(slot(self.last)) {
            self.last += 1;
        }
        self.last
    }
}

impl Drop for RequestNumberGuard {
    fn drop(&mut self) {
        self.shared.window.lock().taken.remove(&slot(self.number.0));
        (self.shared.on_resolved)(&self.shared.client, self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn number_is_skipped_while_its_slot_is_taken() {
        let requests = Requests::new(|_, _| ());
        let first = requests.next().await;

        for number in 2..=REPLAY_WINDOW {
            assert_eq!(requests.next().await.number, RequestNo(number));
        }
        assert_eq!(requests.next().await.number, RequestNo(REPLAY_WINDOW + 2));

        drop(first);
        for number in 3..=REPLAY_WINDOW {
            assert_eq!(requests.next().await.number, RequestNo(REPLAY_WINDOW + number));
        }
        assert_eq!(requests.next().await.number, RequestNo(2 * REPLAY_WINDOW + 1));
    }

    #[tokio::test]
    async fn only_upkeep_gets_a_number_when_the_window_is_full() {
        let requests = Requests::new(|_, _| ());
        let mut held = Vec::new();
        for _ in 0..REPLAY_WINDOW - SPARE_SLOTS as u64 {
            held.push(requests.next().await);
        }

        let waiting = requests.next();
        tokio::pin!(waiting);
        tokio::select! {
            biased;
            _ = &mut waiting => panic!("all slots but the spare ones are taken"),
            upkeep = requests.next_for_upkeep() => drop(upkeep),
        }

        held.pop();
        assert_eq!(waiting.await.number, RequestNo(REPLAY_WINDOW - SPARE_SLOTS as u64 + 2));
    }
}
