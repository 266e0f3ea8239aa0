//! Unwraps the outcome that a case expects, and panics on any other.

use agentcoord_core::ids::Ticket;
use agentcoord_core::lock::{Acquire, Conflict, Grant};
use agentcoord_core::task::{Claim, ClaimRef};

/// Returns the lock from an acquire that's expected to have succeeded.
pub fn granted(outcome: Acquire) -> Grant {
    match outcome {
        Acquire::Granted(lock) => lock,
        other => panic!("not granted: {other:?}"),
    }
}

/// Returns the ticket from an acquire that's expected to have queued.
pub fn queued(outcome: Acquire) -> Ticket {
    match outcome {
        Acquire::Queued { ticket, .. } => ticket,
        other => panic!("not queued: {other:?}"),
    }
}

/// Returns the conflicts from an acquire that's expected to have been refused.
pub fn contended(outcome: Acquire) -> Vec<Conflict> {
    match outcome {
        Acquire::Contended { conflicts } => conflicts,
        other => panic!("not contended: {other:?}"),
    }
}

/// Returns the reference from a claim that's expected to have succeeded.
pub fn claimed(outcome: Claim) -> ClaimRef {
    match outcome {
        Claim::Claimed(claim) => claim,
        other => panic!("not claimed: {other:?}"),
    }
}

/// Returns the ticket from a claim that's expected to be waiting.
pub fn waiting(outcome: Claim) -> Ticket {
    match outcome {
        Claim::Queued { ticket, .. } => ticket,
        other => panic!("not waiting: {other:?}"),
    }
}

/// Asserts that a result is an error matching a pattern.
#[macro_export]
macro_rules! refused {
    ($result:expr, $shape:pat $(if $guard:expr)?) => {
        match $result {
            Err($shape) $(if $guard)? => {}
            other => panic!("expected {}, got {other:?}", stringify!($shape $(if $guard)?)),
        }
    };
}
