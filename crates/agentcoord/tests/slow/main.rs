//! The library's tests that take long to build or run: failing processes and servers, races, forgery, costs and generated
//! workflows. The `slow-tests` stage runs them.
#![allow(clippy::unwrap_used)]

#[macro_use]
#[path = "../support/mod.rs"]
#[allow(dead_code, reason = "`it` uses the rest")]
mod support;

mod crashes;
mod deployments;
mod failover;
mod fleet_costs;
mod group_costs;
mod key_types;
mod races;
mod signatures;
mod ssh_keys;
mod tampering;
mod wait_costs;
mod workflow_oracle;
