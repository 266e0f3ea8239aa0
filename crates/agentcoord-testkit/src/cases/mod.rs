//! The conformance cases: one function per behavior, run against every backend by
//! [`conformance!`](crate::conformance!).

pub mod agents;
pub mod approvals;
pub mod audit;
pub mod board;
pub mod claims;
pub mod deadlocks;
pub mod delegation;
pub mod dependencies;
pub mod dispatch;
pub mod edits;
pub mod evictions;
pub mod fences;
pub mod history;
pub mod inboxes;
pub mod issues;
pub mod leases;
pub mod liveness;
pub mod lock_leases;
pub mod lock_queue;
pub mod lock_waits;
pub mod locks;
pub mod names;
pub mod outcomes;
pub mod overlaps;
pub mod owners;
pub mod people;
pub mod recording;
pub mod requests;
pub mod retries;
pub mod short_ids;
pub mod snoozing;
pub mod tasks;
pub mod touches;
pub mod turns;
pub mod waiting_claims;
