//! Tests that run the real coordination rules on a manual clock, so that every figure can be checked exactly.

mod outcomes;
mod queue;
mod random_work;
mod ranges;
mod team;
mod time;
