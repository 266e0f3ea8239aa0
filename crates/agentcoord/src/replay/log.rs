//! The entries of a task's call log, as they're stored. [`super::history`] has the rules.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agentcoord_core::time::millis;
use agentcoord_core::workflow::StepIdentity;
use serde::{Deserialize, Serialize};

use super::open_calls::Place;
use crate::failure::{Failure, PANIC_PREFIX, RetryPolicy};

/// What a replay needs besides the saved steps.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct CallLog {
    /// The failures, and the calls that followed them, in order.
    pub(super) entries: Vec<Entry>,
    /// The step that each failed attempt was spent on, by the attempt's number.
    pub(super) charges: BTreeMap<u32, String>,
    /// How many steps had been saved when each forgotten failure first happened, for a retry from that step.
    pub(super) forgotten: BTreeMap<String, usize>,
    /// The steps whose failures can't be rebuilt, and why. Only earlier releases use this.
    pub(super) unusable: BTreeMap<String, String>,
    /// The steps that a replay doesn't reach, among those that an earlier release saved without a number.
    pub(super) unreached: BTreeSet<String>,
    /// A digest of each list of subtasks, by the call's name.
    pub(super) subtask_lists: BTreeMap<String, String>,
    /// The original place of each wait that a retry has reopened. Saving it again has moved it behind later steps.
    pub(super) places: BTreeMap<usize, String>,
    /// How many steps had been saved when the first call inside each step began to act.
    pub(super) starts: BTreeMap<String, usize>,
    /// Whether each message that the handler has read as a type has fitted it, by the name of its wait.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) readings: BTreeMap<String, bool>,
    /// The wait whose message has stopped the task by not fitting, and which `--resume` discards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) misfit: Option<String>,
    /// The names of the calls that each section's function has made.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) sections: BTreeMap<String, BTreeSet<String>>,
    /// The approvals that a run has gone on without reaching, so that later calls don't show that it was past them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) bypassed: BTreeSet<String>,
    /// The [order](super::order) of concurrent outcomes, by their enclosing step. Earlier releases don't store it.
    pub(super) order: Option<BTreeMap<String, StoredOrder>>,
    /// The concurrent calls whose own numbers don't give their order. If the order doesn't list one, it wasn't delivered.
    #[serde(rename = "unpromised")]
    pub(super) ordered_by_log: BTreeSet<String>,
    /// How many runs were restarted because the handler had cancelled a call while its outcome was held back.
    #[serde(rename = "false_starts")]
    pub(super) timed_out_replays: u32,
    /// Whether a run has been restarted after a [stall](super::turns), and no call has acted since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) was_restarted_for_stall: bool,
    /// The identities of the Python steps that have failed, or are waiting for their next try.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) unsaved: BTreeMap<String, StepIdentity>,
    /// The identities of the calls that a person has allowed to keep a saved step, by that step.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) kept: BTreeMap<String, StepIdentity>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) doubt: Option<Doubt>,
    /// The enqueues that a later run has left out, before it made a step or a wait.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) dropped_enqueues: BTreeSet<String>,
    /// How many of its own [tries](super::tries) each unfinished step has used.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) tries: BTreeMap<String, u32>,
}

/// The last stop for a step that may have changed.
#[derive(Serialize, Deserialize)]
pub(super) struct Doubt {
    /// The call that was refused.
    pub(super) call: String,
    /// The saved steps that `--resume` lets the handler keep.
    pub(super) steps: BTreeSet<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredOrder {
    pub(super) outcomes: Vec<Outcome>,
    /// Those among them that replays have stopped expecting.
    pub(super) skipped: Vec<Outcome>,
}

/// Something that a call has given the handler.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Outcome {
    /// The result of the step with this name, or the end of the wait.
    Result(String),
    /// One try of the step's failure with this [number](FailedTry::number).
    Failure(String, u32),
}

impl Outcome {
    pub(super) fn step(&self) -> &str {
        let (Self::Result(step) | Self::Failure(step, _)) = self;
        step
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Entry {
    Failed(FailedTry),
    /// This is logged before the call acts. Whether it then succeeded shows in the saved steps, even after a crash.
    Started {
        name: String,
        role: Role,
    },
}

impl Entry {
    pub(super) fn as_failure(&self) -> Option<&FailedTry> {
        match self {
            Self::Failed(tried) => Some(tried),
            Self::Started { .. } => None,
        }
    }

    pub(super) fn is_start_of(&self, call: &str) -> bool {
        matches!(self, Self::Started { name, .. } if name == call)
    }
}

/// What kind of call has followed a failure.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Role {
    #[serde(alias = "side_step")]
    Step,
    /// A wait or a section.
    Wait,
}

/// One or more consecutive tries of a step that failed in the same way.
#[derive(Serialize, Deserialize)]
pub(super) struct FailedTry {
    pub(super) step: String,
    /// The step whose function called this one.
    pub(super) enclosing: Option<String>,
    pub(super) count: usize,
    /// How many steps the task had saved by then.
    pub(super) saved_before: usize,
    /// Whether the handler had been making calls side by side.
    pub(super) is_concurrent: bool,
    pub(super) fault: Fault,
    /// Identifies it in the order of outcomes, if it was concurrent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) number: Option<u32>,
    /// The IDs of this run's calls that have had this outcome.
    #[serde(skip)]
    pub(super) calls: Vec<String>,
    /// When its call was opened, if that was in this run.
    #[serde(skip)]
    pub(super) opened_at: u64,
    /// When the handler last received it, on this run's clock.
    #[serde(skip)]
    pub(super) seen_at: Option<u64>,
    #[serde(skip)]
    pub(super) is_new: bool,
    /// Where a Rust handler has made its call.
    #[serde(skip)]
    pub(super) place: Option<Place>,
}

impl FailedTry {
    pub(super) fn is_cancellation(&self) -> bool {
        matches!(self.fault, Fault::Cancelled { .. })
    }

    /// Returns whether the next try can share this entry.
    pub(super) fn is_repeated_by(&self, next: &Self) -> bool {
        (&self.step, &self.fault, self.saved_before) == (&next.step, &next.fault, next.saved_before)
            && self.number.is_some() == next.number.is_some()
    }

    pub(super) fn was_seen_before(&self, time: u64) -> bool {
        self.seen_at.is_some_and(|at| at < time)
    }

    pub(super) fn is_among(&self, causes: &[String]) -> bool {
        self.calls.iter().any(|call| causes.contains(call))
    }
}

/// How a try failed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Fault {
    /// A [`Failure`] of a Rust function, or its panic. Earlier releases replay a panic as an error.
    Error {
        reason: String,
        policy: SavedPolicy,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_panic: bool,
    },
    /// An exception, as the Python package encodes it.
    Exception(String),
    /// The handler cancelled the step, this long after the run's first call.
    Cancelled { after_ms: u64 },
}

impl Fault {
    pub(crate) fn from_panic(panic: &(dyn Any + Send)) -> Self {
        Self::Error {
            reason: Failure::from_panic(panic).reason().to_owned(),
            policy: SavedPolicy::Retry,
            is_panic: true,
        }
    }

    /// Returns the message of a panic.
    pub(crate) fn panic_message(&self) -> Option<&str> {
        match self {
            Self::Error { reason, is_panic, .. } if *is_panic => reason.strip_prefix(PANIC_PREFIX),
            _ => None,
        }
    }
}

impl From<&Failure> for Fault {
    fn from(failure: &Failure) -> Self {
        let policy = match failure.policy() {
            RetryPolicy::Retry => SavedPolicy::Retry,
            RetryPolicy::Fatal => SavedPolicy::Fatal,
            RetryPolicy::Snooze(delay) => SavedPolicy::SnoozeMs(millis(*delay)),
            RetryPolicy::PutBack | RetryPolicy::Wait(_) => SavedPolicy::PutBack,
        };
        let reason = failure.reason().to_owned();
        Self::Error {
            reason,
            policy,
            is_panic: false,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SavedPolicy {
    Retry,
    Fatal,
    PutBack,
    SnoozeMs(u64),
}

impl SavedPolicy {
    pub(crate) fn to_failure(self, reason: &str) -> Failure {
        match self {
            Self::Retry => Failure::retry(reason),
            Self::Fatal => Failure::fatal(reason),
            Self::PutBack => Failure::put_back(reason),
            Self::SnoozeMs(delay) => Failure::snooze(Duration::from_millis(delay), reason),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Checks that reading a log and storing it again keeps every member that's in use. The log may gain others.
    fn assert_survives(stored: &Value) {
        let log = CallLog::deserialize(stored).expect("a readable log");
        let written = serde_json::to_value(log).expect("an encodable log");

        let expected = stored.to_string().replace(r#""role":"side_step""#, r#""role":"step""#);
        let expected = expected.replace(r#""is_side_branch":false,"#, "");
        let expected = expected.replace(r#""is_side_branch":true,"#, "");
        let expected: Value = serde_json::from_str(&expected).expect("JSON");
        for (member, value) in expected.as_object().expect("an object") {
            assert_eq!(&written[member], value, "`{member}` of {stored}");
        }
    }

    #[test]
    fn released_call_logs_are_read_and_written_whole() {
        let data = concat!(env!("CARGO_MANIFEST_DIR"), "/../../compat/data");
        for release in ["16cd14c2", "0e3c8a75", "6d425f0a", "dc82d086"] {
            let sample = std::fs::read_to_string(format!("{data}/{release}/call-logs.json")).expect("the sample");
            let logs: Vec<Value> = serde_json::from_str(&sample).expect("a list of logs");

            assert!(!logs.is_empty());
            logs.iter().for_each(assert_survives);
        }
    }

    /// The sample was recorded from Python, which stores exceptions instead.
    #[test]
    fn a_rust_failure_keeps_its_released_json() {
        let snooze = Failure::snooze(Duration::from_secs(2), "busy");
        for (failure, policy) in [
            (Failure::retry("busy"), json!("retry")),
            (Failure::fatal("busy"), json!("fatal")),
            (Failure::put_back("busy"), json!("put_back")),
            (snooze, json!({"snooze_ms": 2000})),
        ] {
            let stored = json!({"error": {"reason": "busy", "policy": policy}});
            let fault = Fault::from(&failure);

            assert_eq!(serde_json::to_value(&fault).expect("an encodable fault"), stored);
            assert!(Fault::deserialize(&stored).is_ok_and(|read| read == fault), "{stored}");
        }
    }
}
