//! The work at the head of the queue: stack the waiting submissions, check them together, and land those that pass.
//!
//! The check runs on the top of the stack. If it passes, they all land; if it fails, the stack is bisected. The other
//! submissions' workers just wait. Each later finds its own landed, or takes over with what's known by then.

mod checking;
mod delivery;
mod environment;
mod head;
mod stack;

pub(crate) use delivery::recover_delivery;
pub(crate) use environment::{Environment, PEOPLE};
pub(crate) use head::Head;
pub(crate) use stack::replay_on;
