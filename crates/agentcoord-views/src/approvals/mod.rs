//! Approvals and votes.

pub mod changes;
pub mod draft;
pub mod lookup;
mod question;
mod schema;
pub(crate) mod signing;
pub mod view;
pub mod vote;
