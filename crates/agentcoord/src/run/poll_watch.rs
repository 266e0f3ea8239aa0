//! Detects calls that have been woken but not polled, and handlers that only their own calls can wake.

use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A watch for each open call of a Rust handler, by its name.
#[derive(Default)]
pub(super) struct PollWatches(Mutex<HashMap<String, Arc<PollWatch>>>);

#[derive(Default)]
pub(crate) struct PollWatch(Mutex<State>);

#[derive(Default)]
struct State {
    /// The handler's waker, until it has been woken.
    waker: Option<Waker>,
    is_woken: bool,
    is_polling: bool,
    /// Whether a poll has ended since someone last asked.
    has_yielded: bool,
    /// When someone first saw that it had been woken. A waker may be called where the runtime's clock isn't available.
    noticed_at: Option<Instant>,
}

impl State {
    fn is_unpolled(&self) -> bool {
        self.is_woken && !self.is_polling
    }
}

impl PollWatch {
    /// Returns whether the work has been woken, and not polled since.
    pub(super) fn is_unpolled(&self) -> bool {
        self.0.lock().is_unpolled()
    }

    /// Returns whether the work is waiting to be woken.
    pub(super) fn is_asleep(&self) -> bool {
        let state = self.0.lock();
        !state.is_woken && !state.is_polling
    }

    /// Returns whether the work has been kept from yielding since the last call, because a thread is blocked.
    pub(super) fn has_been_blocked(&self) -> bool {
        let has_yielded = std::mem::take(&mut self.0.lock().has_yielded);
        !has_yielded && !self.is_asleep()
    }

    pub(crate) fn run<F: Future + Unpin>(self: Arc<Self>, mut work: F) -> impl Future<Output = F::Output> {
        let waker = Waker::from(Arc::clone(&self));
        poll_fn(move |context| {
            let mut state = self.0.lock();
            *state = State {
                waker: Some(context.waker().clone()),
                is_polling: true,
                has_yielded: state.has_yielded,
                ..State::default()
            };
            drop(state);

            let poll = Pin::new(&mut work).poll(&mut Context::from_waker(&waker));
            let mut state = self.0.lock();
            (state.is_polling, state.has_yielded) = (false, true);
            poll
        })
    }
}

impl Wake for PollWatch {
    fn wake(self: Arc<Self>) {
        let mut state = self.0.lock();
        state.is_woken = true;
        let waker = state.waker.take();
        drop(state);
        waker.into_iter().for_each(Waker::wake);
    }
}

impl PollWatches {
    pub(super) fn add(&self, call: &str) -> Arc<PollWatch> {
        Arc::clone(self.0.lock().entry(call.to_owned()).or_default())
    }

    pub(super) fn remove(&self, call: &str) {
        // A socket that the call has used may keep its watch, which mustn't count as a waker of the handler.
        let removed = self.0.lock().remove(call);
        drop(removed.and_then(|watch| watch.0.lock().waker.take()));
    }

    /// Returns whether a handler is asleep, and nothing but its open calls can wake it. At least `calls` of them have to
    /// be polled by the handler itself.
    pub(super) fn are_only_wakers_of(&self, handler: &Arc<PollWatch>, calls: usize) -> bool {
        /// The worker and the run each have one, and the future that polls the handler has two.
        const OWN_REFERENCES: usize = 4;

        let is_handlers = |waker: &Waker| std::ptr::addr_eq(waker.data(), Arc::as_ptr(handler));
        let holds_waker = |watch: &&Arc<PollWatch>| watch.0.lock().waker.as_ref().is_some_and(is_handlers);
        let held = self.0.lock().values().filter(holds_waker).count();
        held >= calls && Arc::strong_count(handler) == OWN_REFERENCES + held && handler.is_asleep()
    }

    pub(super) fn is_watching(&self, call: &str) -> bool {
        self.0.lock().contains_key(call)
    }

    /// If a call has been woken and not polled since, returns for how long that has been known.
    pub(super) fn unpolled_for(&self, call: &str) -> Option<Duration> {
        let watches = self.0.lock();
        let mut state = watches.get(call)?.0.lock();
        state
            .is_unpolled()
            .then(|| state.noticed_at.get_or_insert_with(Instant::now).elapsed())
    }
}
