//! Runs the project's check: which commands, in which build slot, and with what verdict.

mod recipe;
mod runner;
#[path = "../../../agentcoord-build-queue/src/in_process.rs"]
mod slots;

pub use recipe::Recipe;
pub use runner::{CheckOutput, CheckRunner, Failure, Step, Verdict};
pub use slots::{BuildSlots, SLOT_TOKENS, Slot};
