//! Tests the Redis backend against a real server. Each test starts its own.
#![allow(clippy::unwrap_used)]

mod admission;
mod conformance;
mod costs;
mod follower;
mod namespace;
mod purge;
mod scripts;
mod server;
mod upgrade;
mod wakes;
