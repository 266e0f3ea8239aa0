//! Unwraps the outcome that a case expects, and panics on any other.

use std::fmt::Debug;

use agentcoord_core::ids::Ticket;
use agentcoord_core::lock::{Acquire, Conflict, Grant};
use agentcoord_core::task::{Claim, ClaimRef};
use agentcoord_core::{Error, Result};

/// Returns the lock from an acquire that's expected to have succeeded.
pub fn expect_granted(outcome: Acquire) -> Grant {
    match outcome {
        Acquire::Granted(lock) => lock,
        other => panic!("not granted: {other:?}"),
    }
}

/// Returns the ticket from an acquire that's expected to have queued.
pub fn expect_queued(outcome: Acquire) -> Ticket {
    match outcome {
        Acquire::Queued { ticket, .. } => ticket,
        other => panic!("not queued: {other:?}"),
    }
}

/// Returns the conflicts from an acquire that's expected to have been refused.
pub fn expect_contended(outcome: Acquire) -> Vec<Conflict> {
    match outcome {
        Acquire::Contended { conflicts } => conflicts,
        other => panic!("not contended: {other:?}"),
    }
}

/// Returns the reference from a claim that's expected to have succeeded.
pub fn expect_claimed(outcome: Claim) -> ClaimRef {
    match outcome {
        Claim::Claimed(claim) => claim,
        other => panic!("not claimed: {other:?}"),
    }
}

/// Returns the ticket from a claim that's expected to be waiting.
pub fn expect_waiting(outcome: Claim) -> Ticket {
    match outcome {
        Claim::Queued { ticket, .. } => ticket,
        other => panic!("not waiting: {other:?}"),
    }
}

/// Asserts that a request was refused by the given policy.
#[track_caller]
pub fn assert_refused<T: Debug>(result: Result<T>, expected: &str) {
    match result {
        Err(Error::Refused { policy, .. }) if policy == expected => {}
        other => panic!("expected a refusal by `{expected}`, got {other:?}"),
    }
}

/// Asserts that a request was rejected because the given field is invalid.
#[track_caller]
pub fn assert_invalid<T: Debug>(result: Result<T>, expected: &str) {
    match result {
        Err(Error::Invalid { field, .. }) if field == expected => {}
        other => panic!("expected `{expected}` to be invalid, got {other:?}"),
    }
}

/// Asserts that a result is an error matching a pattern.
#[macro_export]
macro_rules! assert_err {
    ($result:expr, $pattern:pat $(if $guard:expr)?) => {
        match $result {
            Err($pattern) $(if $guard)? => {}
            other => panic!("expected {}, got {other:?}", stringify!($pattern $(if $guard)?)),
        }
    };
}
