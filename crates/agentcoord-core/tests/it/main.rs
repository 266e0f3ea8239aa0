//! Integration tests for the state machine, using the in-memory backend.
#![allow(clippy::unwrap_used)]

mod conformance;
mod differential;
