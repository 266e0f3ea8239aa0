//! The stages of a worker's shutdown.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, MaybeDone, maybe_done};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::coop::{Unconstrained, unconstrained};

pub(super) type Signal = BoxFuture<'static, ()>;

/// The worker's phase, which only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Claiming,
    /// Running tasks are allowed to finish, but no more are claimed.
    Finishing,
    /// Running handlers are dropped, and their tasks return to the queue.
    Releasing,
}

/// The program's signal to stop. Slots poll it too, because the Tokio task that waits for it may not have run yet.
struct Stop {
    /// It mustn't look pending just because the polling task has used up its budget.
    signal: MaybeDone<Unconstrained<Signal>>,
    /// The waiting task's waker, which every poll has to use.
    waker: Waker,
}

/// The phase that all parts of a worker share.
#[derive(Clone)]
pub(super) struct Phases {
    current: watch::Sender<Phase>,
    stop: Arc<Mutex<Stop>>,
}

impl Phases {
    pub(super) fn new(until: Signal) -> Self {
        let stop = Stop {
            signal: maybe_done(unconstrained(until)),
            waker: Waker::noop().clone(),
        };
        Self {
            current: watch::Sender::new(Phase::Claiming),
            stop: Arc::new(Mutex::new(stop)),
        }
    }

    /// Returns whether the worker may still claim and start tasks, as of this very moment.
    pub(super) fn is_claiming(&self) -> bool {
        self.poll_stop().is_pending() && *self.current.borrow() == Phase::Claiming
    }

    /// Waits for the program's signal to stop. Only one task may do so.
    pub(super) async fn wait_for_stop(&self) {
        poll_fn(|context| {
            self.stop.lock().waker.clone_from(context.waker());
            self.poll_stop()
        })
        .await;
    }

    fn poll_stop(&self) -> Poll<()> {
        let mut stop = self.stop.lock();
        let Stop { signal, waker } = &mut *stop;

        let poll = signal.poll_unpin(&mut Context::from_waker(waker));
        if poll.is_ready() {
            self.advance(Phase::Finishing);
            // A slot may have got here before the signal could wake anyone.
            waker.wake_by_ref();
        }
        poll
    }

    pub(super) fn advance(&self, phase: Phase) {
        self.current.send_modify(|current| *current = phase.max(*current));
    }

    /// Waits until the worker has reached `phase` or a later one.
    pub(super) async fn wait_for(&self, phase: Phase) {
        // This can only fail if the sender is dropped, and `self` owns a sender.
        drop(self.current.subscribe().wait_for(|current| *current >= phase).await);
    }
}
