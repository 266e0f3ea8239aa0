//! Unwraps the outcome that a case expects, and panics on any other.

use agentcoord_core::ids::Ticket;
use agentcoord_core::lock::{Acquire, Conflict, Grant};
use agentcoord_core::task::{Claim, ClaimRef};

/// Returns the lock of an acquire that must have succeeded.
pub fn granted(outcome: Acquire) -> Grant {
    match outcome {
        Acquire::Granted(lock) => lock,
        other => panic!("not granted: {other:?}"),
    }
}

/// Returns the ticket of an acquire that must have queued.
pub fn queued(outcome: Acquire) -> Ticket {
    match outcome {
        Acquire::Queued { ticket, .. } => ticket,
        other => panic!("not queued: {other:?}"),
    }
}

/// Returns the conflicts of an acquire that must have been refused.
pub fn contended(outcome: Acquire) -> Vec<Conflict> {
    match outcome {
        Acquire::Contended { conflicts } => conflicts,
        other => panic!("not contended: {other:?}"),
    }
}

/// Returns the reference of a claim that must have succeeded.
pub fn claimed(outcome: Claim) -> ClaimRef {
    match outcome {
        Claim::Claimed(claim) => claim,
        other => panic!("not claimed: {other:?}"),
    }
}

/// Returns the ticket of a claim that must wait.
pub fn waiting(outcome: Claim) -> Ticket {
    match outcome {
        Claim::Queued { ticket, .. } => ticket,
        other => panic!("does not wait: {other:?}"),
    }
}

/// Asserts that a result is an error of a certain shape.
#[macro_export]
macro_rules! refused {
    ($result:expr, $shape:pat $(if $guard:expr)?) => {
        match $result {
            Err($shape) $(if $guard)? => {}
            other => panic!("expected {}, got {other:?}", stringify!($shape $(if $guard)?)),
        }
    };
}
