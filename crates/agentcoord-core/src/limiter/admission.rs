//! Admits calls as they start, so that a caller that gives up or dies leaves nothing behind.

use serde::{Deserialize, Serialize};

use super::MAX_PRICE;
use crate::error::Result;
use crate::op::Verb;
use crate::{check, limits};

/// For how many milliseconds a limiter remembers its oldest caller, unless that one asks again.
pub(crate) const OLDEST_CALLER_TTL: u64 = 2_000;

/// For how many milliseconds after the last refund a limiter keeps what doesn't fit in the burst.
pub(crate) const SURPLUS_TTL: u64 = 2_000;

/// How many milliseconds late a waiting caller may ask without wasting quota. Without this allowance, a limiter with a
/// small burst would lose a round trip's worth on every call.
pub(crate) const ASKING_DELAY: u64 = 100;

/// A call that's waiting to start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WaitingCall {
    /// The price of one request, in microseconds.
    pub requests: u64,
    /// The price of the call's tokens, in microseconds.
    pub tokens: u64,
    /// How far ahead a quota may be spent without waiting, in microseconds.
    pub burst: u64,
    /// How long it has waited, in milliseconds.
    pub waited: u64,
    /// How much longer it can wait, in milliseconds.
    pub wait: u64,
}

/// Admits and charges the calls at the front of a session's line, for as long as a limiter's quotas allow.
///
/// # Behavior
/// - `calls_are_admitted_in_order_while_their_requests_fit`.
/// - `tokens_may_go_into_debt_and_then_hold_up_every_call`.
/// - `younger_calls_wait_behind_the_oldest_caller_for_two_seconds_at_a_time`.
/// - `a_caller_that_leaves_or_cannot_wait_holds_nobody_up`.
/// - `a_waiting_call_that_asks_a_little_late_wastes_no_quota`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AdmitCalls {
    /// The limiter.
    pub name: String,
    /// Identifies the line.
    pub line: String,
    /// The first calls in the line, oldest first. An empty list says that everyone has left.
    pub calls: Vec<WaitingCall>,
}

impl AdmitCalls {
    /// Creates a request.
    #[must_use]
    pub fn new(name: impl Into<String>, line: impl Into<String>, calls: Vec<WaitingCall>) -> Self {
        Self {
            name: name.into(),
            line: line.into(),
            calls,
        }
    }
}

impl Verb for AdmitCalls {
    const NAME: &'static str = "limiter/admit";
    type Reply = CallsAdmitted;

    fn validate(&self) -> Result<()> {
        check::name_like("name", &self.name, "claude")?;
        check::name("line", &self.line)?;
        check::range("calls", self.calls.len() as u64, 0, limits::WORK_PER_STEP as u64)?;

        for call in &self.calls {
            check::range("price", call.requests.max(call.tokens), 0, MAX_PRICE)?;
            check::range("burst", call.burst, 0, MAX_PRICE)?;
            check::range("wait", call.waited.max(call.wait), 0, limits::DURATION)?;
        }
        Ok(())
    }
}

/// The outcome of an [`AdmitCalls`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CallsAdmitted {
    /// How many of the calls have been charged, and may start.
    pub admitted: usize,
    /// How long it is until the quotas allow the next of the calls, in milliseconds, unless there's a refund.
    pub delay: u64,
    /// Whether that call also has to wait for an older one in another line.
    pub is_behind: bool,
    /// Whether the limiter remembers that call as its oldest, so that younger ones have to wait for it.
    pub is_remembered: bool,
    /// How far ahead the quota of requests has been spent, in microseconds.
    pub requests_ahead: u64,
}

/// Refunds an admitted call, or charges it more.
///
/// # Behavior
/// - `a_refund_counts_in_full_but_its_surplus_lapses`.
/// - `a_pause_ends_a_surplus`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CorrectCharge {
    /// The limiter.
    pub name: String,
    /// What to refund to the quota of requests, in microseconds, for calls that never started.
    pub unused_requests: u64,
    /// What to charge to the quota of tokens, in microseconds. A refund is negative.
    pub tokens: i64,
}

impl CorrectCharge {
    /// Creates a request that only corrects tokens.
    #[must_use]
    pub fn new(name: impl Into<String>, tokens: i64) -> Self {
        Self {
            name: name.into(),
            unused_requests: 0,
            tokens,
        }
    }
}

impl Verb for CorrectCharge {
    const NAME: &'static str = "limiter/correct";
    type Reply = ChargeCorrected;

    fn validate(&self) -> Result<()> {
        check::name_like("name", &self.name, "claude")?;
        check::range("price", self.unused_requests, 0, MAX_PRICE)?;
        check::range("price", self.tokens.unsigned_abs(), 0, MAX_PRICE)
    }
}

/// The outcome of a [`CorrectCharge`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChargeCorrected {
    /// The price of the tokens that can now be spent on top of the burst, in microseconds.
    pub surplus: u64,
}
