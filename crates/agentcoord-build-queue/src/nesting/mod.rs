//! Keeps nested commands from deadlocking, by letting them share a slot that's already held.

mod enclosing;
mod lending;

pub use self::enclosing::HeldSlot;
pub use self::lending::Loan;
