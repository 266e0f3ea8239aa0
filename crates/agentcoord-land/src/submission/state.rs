//! The states of a submission, and the events that lead from one to the next.
//!
//! ```text
//! queued ⇄ checking → delivering → landed
//! queued, checking → failed, replaced or withdrawn
//! failed → replaced, withdrawn or delivering
//! withdrawn → replaced
//! ```

use std::path::PathBuf;
use std::time::SystemTime;

use agentcoord::core::ids::Id;
use agentcoord_git::{CommitId, RepoPath, raw_path};
use serde::{Deserialize, Serialize};

/// How far a submission has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// It's waiting for its turn.
    Queued,
    /// It's part of a batch that's being checked.
    Checking {
        /// The submission whose worker runs the check. If that worker is dead, this is the same as being queued.
        by: Id,
        /// When the check started, or `None` while it waits for a build slot.
        since: Option<SystemTime>,
    },
    /// The target is being moved, so only git can tell whether it has landed.
    Delivering {
        /// The submission whose worker is moving the target.
        by: Id,
        /// A withdrawal that takes effect if the target doesn't move after all.
        withdrawal: Option<Withdrawal>,
    },
    /// The commits are on the target.
    Landed {
        /// The commit that brought them there.
        commit: CommitId,
        /// How long that took, including the wait.
        seconds: u64,
    },
    /// It can't land as it is. Its commits stay pinned until it's replaced or withdrawn.
    Failed(LandingFailure),
    /// A later submission has taken its place.
    Replaced {
        /// That submission.
        by: Id,
    },
    /// Nobody wants it to land any more.
    Withdrawn(Withdrawal),
}

/// Something that happens to a submission.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    Check {
        by: Id,
        since: Option<SystemTime>,
    },
    Deliver {
        by: Id,
    },
    /// A check has ended, or a delivery has ended without moving the target.
    Requeue {
        by: Id,
    },
    /// Git shows that the commits are on the target.
    Land {
        commit: CommitId,
        seconds: u64,
    },
    Fail(LandingFailure),
    Replace {
        by: Id,
    },
    Withdraw(Withdrawal),
}

impl State {
    /// Returns the state after an event, or `None` if the event comes too late.
    pub(crate) fn after(&self, event: Event) -> Option<Self> {
        use State::{Checking, Delivering, Failed, Queued};

        Some(match (self, event) {
            (Queued | Checking { .. }, Event::Check { by, since }) => Checking { by, since },
            // A failed submission's commits can still reach the target, as when a push succeeds without saying so.
            (Queued | Checking { .. } | Failed(_), Event::Deliver { by }) => Delivering { by, withdrawal: None },
            (Queued | Checking { .. }, Event::Fail(failure)) => Failed(failure),
            (Queued | Checking { .. } | Failed(_) | Self::Withdrawn(_), Event::Replace { by }) => Self::Replaced { by },
            (Queued | Checking { .. } | Failed(_), Event::Withdraw(reason)) => Self::Withdrawn(reason),

            (Checking { by, .. }, Event::Requeue { by: ended }) if *by == ended => Queued,
            (Delivering { by, withdrawal }, Event::Requeue { by: ended }) if *by == ended => {
                withdrawal.map_or(Queued, Self::Withdrawn)
            }
            (Delivering { by, .. }, Event::Withdraw(reason)) => Delivering {
                by: by.clone(),
                withdrawal: Some(reason),
            },

            (Queued | Checking { .. } | Delivering { .. }, Event::Land { commit, seconds }) => {
                Self::Landed { commit, seconds }
            }
            _ => return None,
        })
    }

    /// Returns whether there's no outcome yet.
    pub fn is_open(&self) -> bool {
        self.is_waiting() || matches!(self, Self::Delivering { .. })
    }

    /// Returns whether it can join a batch.
    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self, Self::Queued | Self::Checking { .. })
    }

    /// Returns whether its worker should keep trying to land it.
    pub(crate) fn is_wanted(&self) -> bool {
        self.is_waiting() || matches!(self, Self::Delivering { withdrawal: None, .. })
    }

    /// Returns whether it has landed.
    pub fn is_landed(&self) -> bool {
        matches!(self, Self::Landed { .. })
    }

    /// Returns whether it has failed, and nothing has been done about that yet.
    pub fn is_failed(&self) -> bool {
        matches!(self, Self::Failed(_))
    }
}

/// Why a submission can't land.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LandingFailure {
    /// These files conflict with the target.
    Conflict(Vec<RepoPath>),
    /// The check fails with the branch on top of the target.
    CheckFailed(FailedCheck),
    /// The branch was amended or rebased, so this is an old version.
    Rewritten,
    /// The worker ran into an error.
    Error(WorkerError),
}

/// Why a submission was withdrawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Withdrawal {
    /// Someone cancelled the landing.
    Cancelled,
    /// Someone cancelled its task.
    TaskCancelled,
    /// The target got the same changes some other way.
    NothingToLand,
}

/// A check that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCheck {
    /// The command that failed, which may be the setup command.
    pub command: String,
    /// How it failed, such as `exit code 1`.
    pub why: String,
    /// How long it ran.
    pub seconds: u64,
    /// The file with its output.
    #[serde(with = "raw_path")]
    pub log: PathBuf,
    /// Where the target was.
    pub onto: CommitId,
    /// What may explain the failure.
    pub notes: Vec<String>,
    /// Whether the target fails the check without the branch too.
    #[serde(default)]
    pub is_target_broken: bool,
    /// Set if the command was the review, rather than the check.
    #[serde(default)]
    pub review: Option<ReviewFailure>,
    /// Whether the setup is what failed, with the branch or on the target alone.
    #[serde(default)]
    pub involves_setup: bool,
    /// The branch on top of the target, with the files that were checked.
    #[serde(default)]
    pub commit: Option<CommitId>,
    /// The tree and the commands.
    pub(crate) key: String,
}

/// Why a review didn't approve a branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReviewFailure {
    /// The reviewer doesn't want it.
    Rejected,
    /// The reviewer crashed, ran out of time or couldn't be started.
    NoVerdict,
}

/// A worker's error, in the form in which the caller shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerError {
    /// The exit code.
    pub exit: u8,
    /// What went wrong.
    pub message: String,
    /// Next steps, each as a purpose and a command.
    #[serde(default)]
    pub next: Vec<(String, String)>,
    /// Whether the landing only has to wait for the review of its pull request.
    #[serde(default)]
    pub awaits_review: bool,
    /// Whether the check couldn't run, because nobody has installed the right dependencies.
    #[serde(default)]
    pub needs_setup: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transitions_match_the_table() {
        let by = Id::random();
        let other = Id::random();
        let commit = CommitId::parse("a".repeat(40)).expect("a commit ID");
        let delivering = |withdrawal| State::Delivering {
            by: by.clone(),
            withdrawal,
        };

        let states = [
            ('Q', State::Queued),
            (
                'C',
                State::Checking {
                    by: by.clone(),
                    since: None,
                },
            ),
            ('D', delivering(None)),
            ('d', delivering(Some(Withdrawal::Cancelled))),
            (
                'L',
                State::Landed {
                    commit: commit.clone(),
                    seconds: 0,
                },
            ),
            ('F', State::Failed(LandingFailure::Rewritten)),
            ('R', State::Replaced { by: other.clone() }),
            ('W', State::Withdrawn(Withdrawal::Cancelled)),
        ];
        // Each row has the state after the event for each of the states above. A dash means that it's too late.
        let table = [
            (
                "CC------",
                Event::Check {
                    by: by.clone(),
                    since: None,
                },
            ),
            ("DD---D--", Event::Deliver { by: by.clone() }),
            ("-QQW----", Event::Requeue { by: by.clone() }),
            ("--------", Event::Requeue { by: other.clone() }),
            ("LLLL----", Event::Land { commit, seconds: 0 }),
            ("FF------", Event::Fail(LandingFailure::Rewritten)),
            ("RR---R-R", Event::Replace { by: other }),
            ("WWdd-W--", Event::Withdraw(Withdrawal::Cancelled)),
        ];

        let letter_of = |next: State| {
            states
                .iter()
                .find(|(_, state)| *state == next)
                .expect("a known state")
                .0
        };
        for (expected, event) in table {
            let results = states.iter().map(|(_, state)| state.after(event.clone()));
            let row: String = results.map(|next| next.map_or('-', letter_of)).collect();
            assert_eq!(row, expected, "{event:?}");
        }
    }
}
