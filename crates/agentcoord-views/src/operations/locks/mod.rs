//! Steps that deal with locks.

pub mod committed;
pub mod conflicts;
