//! Tests the client library against real backends. The tests that `cargo xtask test` leaves out are in `slow`.
#![allow(clippy::unwrap_used)]

#[macro_use]
#[path = "../support/mod.rs"]
mod support;

mod approvals;
mod attention;
mod backends;
mod board;
mod bulk;
mod cancellation;
mod child;
mod claims;
mod closing;
mod debug;
mod definitions;
mod dropped_tasks;
mod ecosystem;
mod edits;
mod events;
mod examples;
mod following;
mod hung;
mod limiter;
mod listings;
mod liveness;
mod newer_schema;
mod owners;
mod reopening;
mod reordered_payloads;
mod semaphore;
mod sessions;
mod shared_reads;
mod sharing;
mod successors;
mod task_lifecycle;
mod task_waits;
mod tenants;
mod unpolled;
mod upgrades;
mod upkeep;
mod waits;
mod web_service;
mod worker;
mod worker_batches;
mod worker_fates;
mod worker_pace;
mod worker_stop;
mod workflows;
