//! Outcomes: refusals, landings, checks, builds and waits. None of them changes a lock or a task, so they're added to
//! the event log explicitly, for `log`, `report` and the timeline.
//!
//! They're stored as JSON that other versions read too. Only add variants and optional fields. A reader skips the
//! variants that it doesn't know.

use agentcoord_core::history::{RecordOutcome, StoredOutcome};
use agentcoord_core::ids::Token;
use agentcoord_core::op::Actor;
use agentcoord_core::record::Event;
use agentcoord_core::time::LeaseMs;
use agentcoord_core::{Result, Store, boxed};
use agentcoord_util::text::truncate;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::backend::connection::Connection;

/// The maximum number of items to keep of a list, such as the conflicted files.
pub const MAX_ITEMS: usize = 12;
/// The maximum number of characters to keep of a string.
const MAX_CHARS: usize = 300;

/// An outcome, and who it happened to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The agent or person, such as `agent:finch` or `human:ada`. The event's actor may be a helper process instead.
    pub who: String,
    /// What happened.
    #[serde(flatten)]
    pub outcome: Outcome,
}

/// Something that happened to an agent or a person. Commands must be [redacted](agentcoord_core::redact) first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum Outcome {
    /// An edit, command or lock request was refused because of another agent's work.
    Refused(Refusal),
    /// A branch joined the merge queue. The process that lands it records this, so that the landing counts as
    /// interrupted if that process's session ends without an outcome.
    LandingStarted(Landing),
    /// A branch left the merge queue, or conflicted before it could join.
    LandingFinished {
        /// The branch.
        landing: Landing,
        /// What became of it.
        result: LandingResult,
        /// How long it was in the queue, including its checks.
        millis: u64,
        /// Where to find out more.
        #[serde(default, skip_serializing_if = "Evidence::is_empty")]
        evidence: Evidence,
    },
    /// An agent that `team` had started has ended its turn on a task.
    Worked(AgentTurn),
    /// The project's check ran outside the merge queue, for `try` or `commit`.
    Checked {
        /// Why it failed, or `None` if it passed.
        failure: Option<String>,
        /// How long it ran.
        millis: u64,
    },
    /// A command gave its build slot back.
    Built {
        /// The command.
        command: String,
        /// How long it held the slot.
        millis: u64,
    },
    /// A wait for a build slot ended, with or without a slot.
    WaitedForSlot {
        /// The command that needed the slot.
        command: String,
        /// How long it waited.
        millis: u64,
    },
    /// A command that was blocked on the merge queue returned.
    WaitedForLanding {
        /// The branch.
        branch: String,
        /// How long it was blocked.
        millis: u64,
    },
}

/// An edit, command or lock request that would have collided with another agent's work.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Refusal {
    /// The contested paths, in the form that locks use.
    pub paths: Vec<String>,
    /// The name of the agent whose work was in the way.
    pub holder: String,
    /// The number of the lock that was in the way, if it was a lock.
    pub lock: Option<Token>,
    /// The shell command that was refused, if it was a command.
    pub command: Option<String>,
}

/// A branch in the merge queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Landing {
    /// The branch's name.
    pub branch: String,
    /// The branch that it lands on.
    pub target: String,
    /// The short ID of the task that the landing completes.
    pub task: Option<String>,
}

/// What else is known about a landing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// The output of the failed check or review, relative to the merge queue's directory on the machine that ran it.
    pub log: Option<String>,
    /// The commit that the branch landed on top of.
    pub base: Option<String>,
    /// Whether the reviewer approved it, if there was a review.
    pub is_approved: Option<bool>,
}

impl Evidence {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// One run of a coding agent on a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentTurn {
    /// The task's short ID.
    pub task: String,
    /// Whether the work had been sent back.
    pub is_fix: bool,
    /// The agent's last words.
    pub message: String,
    /// What it cost in millionths of a dollar, if the agent reports that.
    pub microdollars: Option<u64>,
    /// How long it took.
    pub millis: u64,
}

/// How a landing ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LandingResult {
    /// The branch is on its target.
    Landed {
        /// The branch's last commit on the target.
        commit: String,
    },
    /// The branch conflicts with its target.
    Conflict {
        /// The conflicted files.
        paths: Vec<String>,
    },
    /// The project's check failed.
    CheckFailed {
        /// The command, and how it failed.
        reason: String,
    },
    /// The landing was cancelled, or there was nothing left to land.
    Withdrawn {
        /// Which of those it was.
        reason: String,
    },
    /// Something else went wrong.
    Error {
        /// The error message.
        reason: String,
    },
}

impl Record {
    /// Returns the outcome that an event recorded, if this version knows its kind.
    #[must_use]
    pub fn from_event(event: &Event) -> Option<Self> {
        Self::decode(&StoredOutcome::from_event(event)?)
    }

    fn decode(stored: &StoredOutcome) -> Option<Self> {
        serde_json::from_str(&stored.text).ok()
    }

    fn to_request(&self) -> RecordOutcome {
        let is_refusal = matches!(self.outcome, Outcome::Refused(_));
        let subject = if is_refusal {
            refusal_subject(&self.who)
        } else {
            self.who.clone()
        };

        // Only maps with keys that aren't strings fail to serialize.
        let mut json = serde_json::to_value(self).unwrap_or_default();
        shorten(&mut json);

        RecordOutcome {
            subject,
            text: json.to_string(),
            fold: is_refusal,
        }
    }
}

/// Adds an outcome to the event log, shortening long texts and lists.
///
/// A failure is only logged. The outcome has already happened, and a missing line of history must never make the
/// operation itself look as if it had failed.
#[boxed]
pub async fn record(connection: &Connection, actor: &Actor, who: &str, outcome: Outcome) {
    let record = Record {
        who: who.to_owned(),
        outcome,
    };

    if let Err(error) = connection.unfenced().run(actor, record.to_request()).await {
        tracing::info!(%error, "could not add an outcome to the event log");
    }
}

/// Returns the latest refusal of each agent or person in `who`, and when it happened on the lease clock.
///
/// # Errors
/// `Unavailable` if the backend can't be reached.
#[boxed]
pub async fn latest_refusals(store: &Store, who: &[String]) -> Result<Vec<Option<(Refusal, LeaseMs)>>> {
    let subjects: Vec<String> = who.iter().map(|who| refusal_subject(who)).collect();
    let to_refusal = |stored: StoredOutcome| match Record::decode(&stored)?.outcome {
        Outcome::Refused(refusal) => Some((refusal, stored.logged_at)),
        _ => None,
    };

    let latest = store.latest_outcomes(&subjects).await?;
    Ok(latest.into_iter().map(|stored| stored.and_then(to_refusal)).collect())
}

fn refusal_subject(who: &str) -> String {
    format!("{who}/refused")
}

/// Cuts every text and list, so that any outcome fits in a request.
fn shorten(value: &mut Value) {
    match value {
        Value::String(text) => *text = truncate(text, MAX_CHARS),
        Value::Array(items) => {
            items.truncate(MAX_ITEMS);
            items.iter_mut().for_each(shorten);
        }
        Value::Object(fields) => fields.values_mut().for_each(shorten),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_core::op::Verb;

    use super::*;

    fn decode(text: &str) -> Option<Record> {
        Record::decode(&StoredOutcome {
            text: text.to_owned(),
            count: 1,
            logged_at: 0,
        })
    }

    #[test]
    fn the_largest_outcome_fits_in_a_request() {
        // JSON needs six bytes for a control character, which is the worst case.
        let huge = "\u{1}".repeat(10_000);
        let record = Record {
            who: "agent:ada".to_owned(),
            outcome: Outcome::LandingFinished {
                landing: Landing {
                    branch: huge.clone(),
                    target: huge.clone(),
                    task: Some(huge.clone()),
                },
                result: LandingResult::Conflict { paths: vec![huge; 500] },
                millis: 1,
                evidence: Evidence::default(),
            },
        };

        let request = record.to_request();
        request.validate().expect("it fits");
        assert!(decode(&request.text).is_some());
    }

    #[test]
    fn outcomes_from_later_versions_are_read_or_skipped() {
        let with_new_field = r#"{"who":"agent:ada","outcome":"built","command":"make","millis":5,"cores":8}"#;
        let built = Outcome::Built {
            command: "make".to_owned(),
            millis: 5,
        };

        assert_eq!(decode(with_new_field).map(|record| record.outcome), Some(built));
        assert_eq!(decode(r#"{"who":"agent:ada","outcome":"deployed"}"#), None);
    }
}
