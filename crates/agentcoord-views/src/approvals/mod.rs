//! Approvals and votes.

pub mod lookup;
pub(crate) mod signing;
pub mod view;
pub mod vote;
