//! Tests the client library against real backends.
#![allow(clippy::unwrap_used)]

/// Runs each test on SQLite and on a private Redis.
macro_rules! on_both_backends {
    ($($name:ident),+ $(,)?) => {
        mod sqlite {
            $(#[tokio::test] async fn $name() { super::$name(&super::TestEnv::sqlite()).await; })+
        }
        mod redis {
            $(#[tokio::test] async fn $name() { super::$name(&super::TestEnv::redis()).await; })+
        }
    };
}

mod approvals;
mod attention;
mod backends;
mod board;
mod bulk;
mod cancellation;
mod child;
mod claims;
mod closing;
mod crashes;
mod debug;
mod definitions;
mod deployments;
mod dropped_tasks;
mod ecosystem;
mod edits;
mod events;
mod examples;
mod failover;
mod following;
mod group_costs;
mod hung;
mod key_types;
mod limiter;
mod listings;
mod liveness;
mod log;
mod newer_schema;
mod owners;
mod races;
mod reopening;
mod reordered_payloads;
mod semaphore;
mod sessions;
mod shared_reads;
mod sharing;
mod signatures;
mod ssh_keys;
mod successors;
mod support;
mod tampering;
mod task_lifecycle;
mod task_waits;
mod tenants;
mod test_env;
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
