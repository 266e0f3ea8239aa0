//! Reads what earlier releases have stored about a run, so that the rest of the crate only knows today's formats.

pub(crate) mod job;
mod run;
pub(crate) mod threads;
