//! One thing that has happened to a task or an agent.

use agentcoord::core::time::WallMs;
use agentcoord::monitoring::outcome::{LandingResult, Outcome};

use crate::narration::{describe_outcome, describe_turn};

/// How an entry stands out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it all")]
pub enum Kind {
    Routine,
    Wait,
    Conflict,
    Failure,
    Success,
}

/// Its texts are untrusted, and may come from another machine.
#[derive(Clone, Debug)]
pub struct Entry {
    /// When it happened.
    pub at: WallMs,
    /// Who did it, such as `agent:finch` or `human:ada`. It's empty if nobody did.
    pub by: String,
    /// How it stands out.
    pub kind: Kind,
    /// A sentence without its subject, if that's in `by`.
    pub text: String,
    /// What they said.
    pub quote: Option<String>,
    /// The task that it's about, in an agent's history.
    pub task: Option<String>,
    /// The output of a check or a review, in the merge queue's directory.
    pub log: Option<String>,
    /// The commits that landed, as `BASE..TIP` or just the tip.
    pub commits: Option<String>,
    /// What the agent's turn has cost.
    pub microdollars: Option<u64>,
}

impl Entry {
    pub(super) fn new(at: WallMs, by: &str, kind: Kind, text: impl Into<String>) -> Self {
        Self {
            at,
            by: by.to_owned(),
            kind,
            text: text.into(),
            quote: None,
            task: None,
            log: None,
            commits: None,
            microdollars: None,
        }
    }

    pub(super) fn quoting(self, quote: Option<&str>) -> Self {
        let quote = quote.map(str::trim).filter(|quote| !quote.is_empty());
        Self {
            quote: quote.map(str::to_owned),
            ..self
        }
    }

    /// Describes a landing or an agent's turn.
    pub(super) fn from_outcome(at: WallMs, who: &str, outcome: Outcome) -> Option<Self> {
        let mut entry = Self::new(at, who, Kind::Routine, describe_outcome(&outcome));

        match outcome {
            Outcome::LandingStarted(_) => {}
            Outcome::LandingFinished { result, evidence, .. } => {
                entry.log = evidence.log;
                entry.kind = match result {
                    LandingResult::Landed { commit } => {
                        entry.commits = Some(evidence.base.map_or(commit.clone(), |base| format!("{base}..{commit}")));
                        Kind::Success
                    }
                    LandingResult::Conflict { .. } => Kind::Conflict,
                    LandingResult::CheckFailed { .. } | LandingResult::Error { .. } => Kind::Failure,
                    LandingResult::Withdrawn { .. } => Kind::Routine,
                };
            }
            Outcome::Worked(turn) => {
                entry.text = describe_turn(&turn, if turn.is_fix { "a fix" } else { "it" });
                entry.microdollars = turn.microdollars;
                entry = entry.quoting(Some(&turn.message));
            }
            _ => return None,
        }
        Some(entry)
    }
}
