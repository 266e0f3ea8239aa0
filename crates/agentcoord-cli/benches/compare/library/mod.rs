//! Measures what an agent system built on the libraries relies on: waiting for results, workers and semaphores.

pub(crate) mod backlogs;
pub(crate) mod busy;
pub(crate) mod callers;
pub(crate) mod groups;
pub(crate) mod permits;
pub(crate) mod reads;
pub(crate) mod service;
pub(crate) mod streams;
pub(crate) mod waits;
pub(crate) mod workers;
pub(crate) mod workflows;
