//! Runs the project's check: which commands, and with what verdict.

mod recipe;
mod runner;

pub use recipe::Recipe;
pub use runner::{CheckOutput, CheckRunner, Failure, Step, Verdict};
