//! Rate limits, using the generic cell rate algorithm.
//!
//! The client turns a call's cost into a *price*, which is how long the quota takes to earn that much. A limiter only
//! stores how far ahead each quota has been spent, so there's nothing to configure, and an idle one stores nothing.

mod admission;
mod usage;

pub(crate) use admission::{ASKING_DELAY, OLDEST_CALLER_TTL, SURPLUS_TTL};
#[doc(hidden)]
pub use admission::{AdmitCalls, CallsAdmitted, ChargeCorrected, CorrectCharge, WaitingCall};
use serde::{Deserialize, Serialize};
#[doc(hidden)]
pub use usage::LimiterUsage;

use crate::error::Result;
use crate::op::Verb;
use crate::time::LeaseMs;
use crate::{check, limits};

/// Prices are in microseconds, because a token can cost much less than a millisecond.
pub(crate) const MICROS_PER_MS: u64 = 1_000;

/// The highest price. It keeps every sum exact in Lua's doubles.
pub const MAX_PRICE: u64 = limits::DURATION * MICROS_PER_MS;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct LimiterRecord {
    /// How far the quota of requests has been spent, in microseconds of lease time.
    pub(crate) requests: u64,
    /// The same for tokens.
    pub(crate) tokens: u64,
    pub(crate) paused_until: LeaseMs,
    /// The price of the refunded tokens that didn't fit in the burst.
    pub(crate) surplus: u64,
    pub(crate) refunded_at: LeaseMs,
    /// The line of the oldest caller that's still waiting, or an empty string.
    pub(crate) oldest_line: String,
    /// When that caller began to wait.
    pub(crate) oldest_since: LeaseMs,
    /// When it's forgotten.
    pub(crate) oldest_until: LeaseMs,
}

/// Corrects what a limiter has charged, or pauses it.
///
/// # Behavior
/// - `corrections_move_later_calls_but_leave_no_credit`.
/// - `the_longest_pause_holds_despite_refunds`.
/// - `resuming_ends_a_pause_and_clears_the_debt`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AdjustQuota {
    /// The limiter.
    pub name: String,
    /// What to charge to the quota of requests, in microseconds. A refund is negative.
    pub requests: i64,
    /// The same for tokens.
    pub tokens: i64,
    /// For how long no call may start, in milliseconds.
    pub pause: u64,
    /// Whether `pause` replaces a longer pause.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replaces_pause: bool,
}

impl AdjustQuota {
    /// Creates a request that changes nothing.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            ..Self::default()
        }
    }

    /// Creates a request that ends a limiter's pause, and clears its debt.
    #[must_use]
    pub fn resume(name: impl Into<String>) -> Self {
        let refund = -MAX_PRICE.cast_signed();
        Self {
            requests: refund,
            tokens: refund,
            replaces_pause: true,
            ..Self::new(name)
        }
    }
}

impl Verb for AdjustQuota {
    const NAME: &'static str = "limiter/adjust";
    type Reply = QuotaAdjusted;

    fn validate(&self) -> Result<()> {
        check::name_like("name", &self.name, "claude")?;
        check::range("price", self.requests.unsigned_abs(), 0, MAX_PRICE)?;
        check::range("price", self.tokens.unsigned_abs(), 0, MAX_PRICE)?;
        check::range("pause", self.pause, 0, limits::DURATION)
    }
}

/// The outcome of an [`AdjustQuota`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct QuotaAdjusted {
    /// How much longer the limiter is paused, in milliseconds.
    pub paused_for: u64,
}
