//! Builds requests and their parts, with defaults for whatever a case leaves out.

use agentcoord_core::agent::{Register, SessionKind};
use agentcoord_core::approval::{CastVote, ConsumeApproval, Verdict};
use agentcoord_core::ids::{Id, IdPrefix};
use agentcoord_core::limits;
use agentcoord_core::lock::{AcquireLock, LockPath};
use agentcoord_core::owner::Lane;

/// Builds a registration with defaults for everything but the name.
#[must_use]
pub fn registration(name: &str) -> Register {
    Register {
        agent: Id::random(),
        session: Id::random(),
        name: name.to_owned(),
        key: String::new(),
        role: "Engineer".to_owned(),
        working_on: None,
        capabilities: Vec::new(),
        host: "host".to_owned(),
        process: None,
        kind: SessionKind::Process,
        ttl: limits::SESSION_TTL,
        parent: None,
        resume: false,
        metadata: None,
        is_generated: false,
        former_name: None,
    }
}

/// Returns a vote with a note.
#[must_use]
pub fn vote(approval: &str, verdict: Verdict) -> CastVote {
    CastVote {
        approval: approval.to_owned(),
        verdict,
        digest: None,
        note: Some("looked at it".to_owned()),
        signature: None,
        audit: r#"{"decision_type":"approval_vote"}"#.to_owned(),
        reply: None,
    }
}

/// Builds a request for a verdict, with or without an idempotency key.
#[must_use]
pub fn consume_request(approval: &str, key: Option<&str>) -> ConsumeApproval {
    ConsumeApproval {
        approval: approval.to_owned(),
        key: key.map(str::to_owned),
        task: None,
    }
}

/// Returns a lock request that queues.
#[must_use]
pub fn lock_request(paths: &[&str]) -> AcquireLock {
    AcquireLock::new(paths.iter().map(|path| lock_path(path)).collect())
}

/// Returns a named lane.
#[must_use]
pub fn lane(name: &str) -> Lane {
    Lane::named(name).expect("a valid name")
}

/// Parses a lockable path.
#[must_use]
pub fn lock_path(text: &str) -> LockPath {
    LockPath::parse(text).expect("a valid lock path")
}

/// Parses an ID.
#[must_use]
pub fn id_prefix(input: &str) -> IdPrefix {
    IdPrefix::parse("id", input).expect("hex digits")
}

/// Returns owned strings.
#[must_use]
pub fn strings(list: &[&str]) -> Vec<String> {
    list.iter().map(|text| (*text).to_owned()).collect()
}
