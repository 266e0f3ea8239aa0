//! The work at the head of the queue: stack the waiting branches, check them together, and land those that pass.
//!
//! The check runs on the top of the stack. If it passes, they all land; if it fails, the stack is bisected. The other
//! branches' workers just wait. Each later finds its branch landed, or takes over with what's known by then.

mod checking;
mod delivery;
mod environment;
mod head;
mod stack;

pub use environment::{Environment, Project};
pub(crate) use head::Head;
