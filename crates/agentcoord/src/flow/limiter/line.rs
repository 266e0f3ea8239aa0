//! The callers of one session that are waiting for one limiter. This has no I/O, and reads no clock.
//!
//! A call is charged when the backend admits it, and its caller is then offered the turn. A Rust future may go unpolled
//! for a long time, and if it could keep its turn, several old turns could start together. So an offer lapses and is
//! refunded, and the caller is passed over until it's polled again.

use std::collections::BTreeMap;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use agentcoord_core::limiter::{CallsAdmitted, CorrectCharge, MAX_PRICE, WaitingCall};
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Result, limits};

use crate::session::StoppedLease;

/// How long a caller has to accept its first offer.
const OFFER_TTL: Duration = Duration::from_millis(500);

/// How often the oldest caller asks. It has to notice other processes' refunds, and stay in the limiter's memory.
const OLDEST_INTERVAL: Duration = Duration::from_millis(250);
/// The limits on how often any other line asks.
const MIN_INTERVAL: Duration = Duration::from_millis(25);
const MAX_INTERVAL: Duration = Duration::from_secs(1);

/// The most that's added to a `retry_after`. A program that polls would otherwise push it up without limit.
const MAX_SPREAD: Duration = Duration::from_secs(60);
/// Estimates are often this many times too high, and spreading callers out by all of that would leave quota unused.
const OVERESTIMATE: u64 = 4;

enum State {
    Waiting,
    /// It hasn't been polled since an offer lapsed.
    Away,
    /// It has been charged, and may start until this time.
    Offered(Instant),
    Failed(Error),
}

struct Caller {
    price: WaitingCall,
    joined_at: Instant,
    deadline: Option<Instant>,
    state: State,
    offer_ttl: Duration,
    waker: Waker,
    /// Keeps the wait from using up its handler's lease.
    stopped_lease: Option<StoppedLease>,
}

impl Caller {
    fn is_waiting(&self) -> bool {
        matches!(self.state, State::Waiting)
    }

    fn time_left(&self, now: Instant) -> Duration {
        self.deadline
            .map_or(Duration::MAX, |at| at.saturating_duration_since(now))
    }

    fn describe(&self, now: Instant) -> WaitingCall {
        let mut call = self.price.clone();
        call.waited = millis(now.saturating_duration_since(self.joined_at));
        call.wait = millis(self.time_left(now)).min(limits::DURATION);
        call
    }

    fn change_to(&mut self, state: State) {
        self.state = state;
        self.waker.wake_by_ref();
    }
}

/// The callers that one request asks for.
pub(super) struct Batch {
    pub(super) calls: Vec<WaitingCall>,
    numbers: Vec<u64>,
    /// Callers from this number on joined later, so the reply says nothing about them.
    end: u64,
    sent_at: Instant,
}

/// What has been charged for calls that never started.
#[derive(Default, PartialEq)]
struct Unused {
    requests: u64,
    tokens: u64,
}

impl Unused {
    fn add(&mut self, call: &WaitingCall) {
        self.requests = (self.requests + call.requests).min(MAX_PRICE);
        self.tokens = (self.tokens + call.tokens).min(MAX_PRICE);
    }
}

pub(super) struct Line {
    name: String,
    /// The callers, numbered in order of arrival.
    callers: BTreeMap<u64, Caller>,
    next_number: u64,
    unused: Unused,
    /// How far the callers that were refused have been spread out.
    spread_until: Instant,
}

impl Line {
    pub(super) fn new(name: String, now: Instant) -> Self {
        Self {
            name,
            callers: BTreeMap::new(),
            next_number: 0,
            unused: Unused::default(),
            spread_until: now,
        }
    }

    /// Adds a caller, and returns its number.
    pub(super) fn join(&mut self, price: WaitingCall, wait: Duration, now: Instant) -> u64 {
        let caller = Caller {
            price,
            joined_at: now,
            deadline: now.checked_add(wait),
            state: State::Waiting,
            offer_ttl: OFFER_TTL,
            waker: Waker::noop().clone(),
            stopped_lease: None,
        };

        let number = self.next_number;
        self.next_number += 1;
        self.callers.insert(number, caller);
        number
    }

    /// Removes a caller that has given up. Returns whether it was still in line.
    pub(super) fn leave(&mut self, number: u64) -> bool {
        let Some(caller) = self.callers.remove(&number) else {
            return false;
        };
        if matches!(caller.state, State::Offered(_)) {
            self.unused.add(&caller.price);
        }
        true
    }

    /// Brings back a caller that has been passed over, in its old place. Returns whether it had been.
    pub(super) fn come_back(&mut self, number: u64, now: Instant) -> bool {
        let state = self.callers.get(&number).map(|caller| &caller.state);
        if matches!(state, Some(State::Offered(until)) if *until <= now) {
            self.withdraw_old_offers(now);
        }

        match self.callers.get_mut(&number) {
            Some(caller) if matches!(caller.state, State::Away) => {
                caller.state = State::Waiting;
                true
            }
            _ => false,
        }
    }

    /// Removes a caller if its wait is over, and returns the outcome.
    pub(super) fn poll(
        &mut self,
        number: u64,
        waker: &Waker,
        stop_lease: impl FnOnce() -> Option<StoppedLease>,
    ) -> Poll<Result<()>> {
        if let Some(caller) = self.callers.get_mut(&number)
            && matches!(caller.state, State::Waiting | State::Away)
        {
            caller.waker.clone_from(waker);
            if caller.stopped_lease.is_none() {
                caller.stopped_lease = stop_lease();
            }
            return Poll::Pending;
        }

        match self.callers.remove(&number).map(|caller| caller.state) {
            Some(State::Failed(error)) => Poll::Ready(Err(error)),
            _ => Poll::Ready(Ok(())),
        }
    }

    /// Takes back the turns that haven't been accepted in time.
    pub(super) fn withdraw_old_offers(&mut self, now: Instant) {
        let mut has_lapsed = false;
        for caller in self.callers.values_mut() {
            if matches!(caller.state, State::Offered(until) if until <= now) {
                self.unused.add(&caller.price);
                caller.state = State::Waiting;
                // A caller whose executor is always slow has to get through in the end.
                caller.offer_ttl *= 2;
                has_lapsed = true;
            }
        }

        // Where one future isn't polled, there are often many, and each would hold up the line for another offer. So
        // every caller has to show that it's still there.
        if has_lapsed {
            for caller in self.callers.values_mut().filter(|caller| caller.is_waiting()) {
                caller.stopped_lease = None;
                caller.change_to(State::Away);
            }
        }
    }

    /// Returns the request that refunds the calls that never started, if there have been any since the last one.
    pub(super) fn take_refund(&mut self) -> Option<CorrectCharge> {
        let unused = std::mem::take(&mut self.unused);
        if unused == Unused::default() {
            return None;
        }

        let mut refund = CorrectCharge::new(&self.name, -unused.tokens.cast_signed());
        refund.unused_requests = unused.requests;
        Some(refund)
    }

    /// Returns the first callers. Asking for one at a time would limit a process to one call per round trip.
    pub(super) fn next_batch(&self, now: Instant) -> Batch {
        let waiting = self.callers.iter().filter(|(_, caller)| caller.is_waiting());
        let (numbers, calls) = waiting
            .take(limits::WORK_PER_STEP)
            .map(|(number, caller)| (*number, caller.describe(now)))
            .unzip();

        Batch {
            calls,
            numbers,
            end: self.next_number,
            sent_at: now,
        }
    }

    /// Acts on the backend's reply to a batch, and returns when to ask again.
    pub(super) fn apply(&mut self, batch: &Batch, reply: &CallsAdmitted, now: Instant) -> Instant {
        for (number, call) in batch.numbers.iter().zip(&batch.calls).take(reply.admitted) {
            match self.callers.get_mut(number) {
                Some(caller) => caller.change_to(State::Offered(now + caller.offer_ttl)),
                None => self.unused.add(call),
            }
        }

        let Some(first) = batch.calls.get(reply.admitted) else {
            return now;
        };
        self.refuse_late_callers(batch, reply, now);

        if reply.is_remembered {
            // The next request takes as long to arrive as this one did.
            batch.sent_at + Duration::from_millis(reply.delay).min(OLDEST_INTERVAL)
        } else if reply.is_behind {
            // A long wait means that many are waiting, and they mustn't swamp the backend.
            now + (Duration::from_millis(first.waited) / 4).clamp(MIN_INTERVAL, MAX_INTERVAL)
        } else {
            // The first caller couldn't wait, but the next may be the oldest.
            now
        }
    }

    /// Fails the callers whose time is up, or clearly will be before their turn. The tokens of the callers ahead don't
    /// count, because most of those may be refunded.
    fn refuse_late_callers(&mut self, batch: &Batch, reply: &CallsAdmitted, now: Instant) {
        let mut requests_ahead = reply.requests_ahead;

        for (_, caller) in self.callers.range_mut(..batch.end) {
            if !caller.is_waiting() {
                continue;
            }

            let price = &caller.price;
            let fits_in = requests_ahead.saturating_sub(price.burst.saturating_sub(price.requests));
            let shortest_wait = Duration::from_micros(fits_in).max(Duration::from_millis(reply.delay));
            if shortest_wait < caller.time_left(now) {
                requests_ahead = requests_ahead.saturating_add(price.requests);
                continue;
            }

            // If every refused caller came back at the same time, all but one would be refused again. But one that has
            // come back a moment too early keeps its turn, or that would go unused.
            let spacing = Duration::from_micros(price.requests.max(price.tokens / OVERESTIMATE));
            let mut spread = Duration::ZERO;
            if reply.is_behind || shortest_wait >= spacing / 10 {
                spread = self.spread_until.saturating_duration_since(now);
                self.spread_until = now + (spread + spacing).min(MAX_SPREAD);
            }

            caller.change_to(State::Failed(Error::RateLimited {
                name: self.name.clone(),
                retry_after: shortest_wait.max(MIN_INTERVAL) + spread,
            }));
        }
    }

    /// Fails a batch's first caller. An error can't be copied, so the others ask again for their own.
    pub(super) fn fail_first(&mut self, batch: &Batch, error: Error) {
        if let Some(caller) = batch.numbers.first().and_then(|number| self.callers.get_mut(number)) {
            caller.change_to(State::Failed(error));
        }
    }

    /// Fails the callers whose time has run out during an outage.
    pub(super) fn fail_overdue(&mut self, batch: &Batch, reason: &str, now: Instant) {
        for (_, caller) in self.callers.range_mut(..batch.end) {
            if caller.is_waiting() && caller.time_left(now).is_zero() {
                caller.change_to(State::Failed(Error::unavailable(reason)));
            }
        }
    }

    /// Returns when there's something to do next, unless a caller comes or goes before that.
    pub(super) fn next_duty(&self, ask_at: Instant, now: Instant) -> Option<Instant> {
        if self.unused != Unused::default() {
            return Some(now);
        }
        if self.callers.is_empty() {
            return Some(self.spread_until);
        }

        let duties = self.callers.values().filter_map(|caller| match caller.state {
            State::Waiting => Some(caller.deadline.map_or(ask_at, |deadline| deadline.min(ask_at))),
            State::Offered(until) => Some(until),
            State::Away | State::Failed(_) => None,
        });
        duties.min()
    }

    /// Returns whether nobody is in line, and nothing has to be refunded.
    pub(super) fn is_empty(&self) -> bool {
        self.callers.is_empty() && self.unused == Unused::default()
    }

    /// Returns whether earlier refusals would still affect the next one's `retry_after`.
    pub(super) fn is_spreading(&self, now: Instant) -> bool {
        self.spread_until > now
    }
}

#[cfg(test)]
mod tests;
