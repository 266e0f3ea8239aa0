//! The second format's records, where they differ from today's.
#![allow(unreachable_pub, reason = "the `record!` macro makes every record public")]

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::texts::parse_fingerprint;
use crate::error::{Error, Result};
use crate::ids::{Id, Ticket, Token};
use crate::lock::LockPath;
use crate::record::{KeyRecord, LetterRecord, PrunedImport, StepRecord};
use crate::table::record;
use crate::task::{Backoff, Issue, TaskStatus};
use crate::time::{LeaseMs, NEVER, WallMs};
use crate::workflow::split_step_key;

record! {
    OldTask {
        id: Id, title: String, status: TaskStatus, priority: u8, seq: u64, tags: Vec<String>, requires: Vec<String>,
        attempt: u32, max_attempts: u32, crashes: u32, created_by: String, created_at: WallMs;
        lease: u64, session: Id, agent: String, name: String, token: Token, ticket: Ticket, claimed_at: WallMs,
        deadline: LeaseMs, completed_at: WallMs, offer: LeaseMs, search: String, key: String, has_description: bool,
        has_payload: bool, has_result: bool, has_dependencies: bool, error: String, note: String, percent: u8,
        backoff: Backoff, not_before: WallMs, retry_at: LeaseMs, failed_attempts: u32, waits_for: u32, lost: u32,
        dependents_due: LeaseMs, touches: Vec<LockPath>, passed_over: u32, issue: Issue, text: String, reason: String,
        has_default_attempts: bool, definition: String
    }
}

/// Reads a side record, which is a JSON object.
pub(super) fn decode_members<T: DeserializeOwned>(key: &str, record: &KeyRecord) -> Result<T> {
    serde_json::from_str(&record.key).map_err(|error| Error::corrupt(key, error))
}

/// `extras/TASK_ID`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Extras {
    pub(super) cleanup: Option<String>,
    pub(super) cleanup_attempts: Option<u32>,
    pub(super) last_cleanup: Option<String>,
    pub(super) stopping: Option<Token>,
    pub(super) is_unclaimed: Option<bool>,
    pub(super) texts_id: Option<Id>,
    pub(super) predecessor: Option<String>,
    pub(super) successor: Option<String>,
    pub(super) superseded_by: Option<String>,
    pub(super) trace_context: Option<String>,
    pub(super) module: Option<String>,
    pub(super) ready_since: Option<WallMs>,
    pub(super) parameters: Vec<String>,
}

/// `ending/TASK_ID`, for a cleanup.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Ending {
    pub(super) status: TaskStatus,
    pub(super) reason: String,
    pub(super) group: Option<String>,
}

/// `delay/TASK`, which only applied while the task had the same `retry_at`.
#[derive(Deserialize)]
pub(super) struct Delay {
    pub(super) retry_at: LeaseMs,
    pub(super) ends_at: WallMs,
}

/// `mailbox/TASK_ID`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Mailbox {
    pub(super) sent: u32,
}

/// The members of `calls/TASK_ID` that the conversion needs.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct CallLog {
    pub(super) is_long: bool,
    pub(super) is_rejected: bool,
    pub(super) advice: String,
    pub(super) ended_by: Vec<String>,
}

/// `calendar-start/`, with the sequence number of the first approval whose deadline counted downtime.
#[derive(Deserialize)]
pub(super) struct CalendarStart {
    pub(super) seq: u64,
}

/// `group/NAME`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct OldGroup {
    pub(super) limit: u32,
    pub(super) admitted: Vec<String>,
    pub(super) limit_seq: u64,
    pub(super) has_cleanups: bool,
    pub(super) is_draining: bool,
}

/// `letter/TASK_ID/NUMBER`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct OldLetter {
    blob: String,
    key: Option<String>,
    by: String,
    at: WallMs,
    arrived: LeaseMs,
    trace_context: Option<String>,
}

impl OldLetter {
    pub(super) fn upgrade(self, task: Id) -> LetterRecord {
        LetterRecord {
            blob: self.blob,
            owner: task,
            by: self.by,
            at: self.at,
            arrived: self.arrived,
            seq: 0,
            is_read: None,
            key: self.key,
            trace_context: self.trace_context,
            topic: None,
            chat: None,
        }
    }
}

/// `imported/TASK_ID`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct OldImport {
    short_id: String,
    title: String,
    key: Option<String>,
    text: Option<String>,
    seq: u64,
    created_at: WallMs,
    completed_at: Option<WallMs>,
}

impl From<OldImport> for PrunedImport {
    fn from(old: OldImport) -> Self {
        Self {
            fingerprint: parse_fingerprint(old.key.as_deref(), old.text.as_deref()),
            short_id: old.short_id,
            title: old.title,
            seq: old.seq,
            created_at: old.created_at,
            completed_at: old.completed_at,
        }
    }
}

/// Converts `saved/NAME`, and returns its new key too. The record's `key` held its targets, and its `digest` the other
/// fields, separated by slashes.
pub(super) fn decode_step(name: &str, record: &KeyRecord, task: &str) -> Result<(String, StepRecord)> {
    let fields: Vec<&str> = record.digest.split('/').collect();
    let [seq, at, until, total, blob, ..] = fields[..] else {
        return Err(Error::corrupt(name, "it has too few fields"));
    };

    let corrupt = |error| Error::corrupt(name, error);
    let mut step = StepRecord {
        task: task.to_owned(),
        seq: seq.parse().map_err(corrupt)?,
        at: at.parse().map_err(corrupt)?,
        total: total.parse().map_err(corrupt)?,
        took: fields.get(5).and_then(|took| took.parse().ok()).unwrap_or(0),
        blob: blob.to_owned(),
        targets: record.key.clone(),
        // Its digest can't be compared with today's, so the step is only known by its name.
        identity: None,
        lease_end: Some(until.parse().map_err(corrupt)?).filter(|until| *until < NEVER),
        wall_end: fields.get(6).and_then(|at| at.parse().ok()),
        kept: None,
        topic: None,
        withdrawn_after: None,
    };

    let [id, mut kind, step_name] = split_step_key(name);
    if kind == "sleep" && step.total > 0 {
        // That's the number of the message.
        kind = "receive";
    } else if kind == "tail" {
        let kept = Vec::from_iter(std::mem::take(&mut step.targets).lines().map(str::to_owned));
        step.kept = (!kept.is_empty()).then_some(kept);
    }
    Ok((format!("{id}/{kind}/{step_name}"), step))
}
