//! Landings that the agent doesn't wait for. Each has a [`Handoff`](crate::Handoff), and keeps three promises:
//!
//! - Its task stays claimed until it has an outcome, whatever becomes of the agent ([`custody`]).
//! - Its commits land only with the entry that's responsible for them, never with a branch on top ([`stacking`]).
//! - The agent hears the outcome once ([`report`]), along with how to fix a failure ([`steps`]).

mod custody;
mod report;
pub(crate) mod stacking;
mod steps;

pub use custody::Custody;
pub use report::{Listener, Reports};
pub use stacking::Foundation;
pub use steps::{find_free_branch, list_steps};
