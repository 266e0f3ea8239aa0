//! The life of a job, from its first turn until its work is ready for the merge queue, and back if that refuses it.

use serde::{Deserialize, Serialize};

/// A conflict is nobody's fault, and a branch can run into one with each of its commits.
const MAX_CONFLICTS: u32 = 12;

/// What a job needs. In every state but the last, that's an agent's turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    /// The task has to be done, or continued.
    #[default]
    Open,
    /// It continues on top of the tasks that its agent has waited for.
    Waiting,
    /// The last turn had no usable closing line, so the agent is asked for one.
    Unclear,
    /// The check, a hook or the review has refused the work.
    Rejected,
    /// The worktree has a conflict that no agent has started on.
    Conflicted,
    /// An agent has started on that conflict.
    Resolving,
    /// The agent has said that it's done, so the work only has to land.
    Ready,
}

/// Something that happens to a job.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Change {
    /// An agent starts a turn.
    Start,
    /// The turn ends with work to land.
    Finish,
    /// The turn ends with a question.
    Ask,
    /// The turn ends with other tasks to wait for.
    Wait,
    /// The turn ends without a usable closing line.
    Remind,
    /// The turn fails because of the task.
    Fail,
    /// The check, a hook or the review refuses the work.
    Reject,
    /// The work conflicts with the target.
    Conflict,
    /// The job is parked in the middle of a conflict, which leaves its branch as it was before.
    AbortConflict,
    /// A person edits the task.
    Edit,
    /// A message for its agent arrives before the work is submitted.
    Message,
}

/// What follows from a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Continue,
    /// The task goes back to the queue, and loses an attempt.
    Retry,
    /// The task has failed. If a person retries it, it has all its tries again.
    Fail,
}

/// A job's state, and how often it has been set back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    pub(crate) state: State,
    /// Failed turns and rejections count alike.
    pub(crate) failed_tries: u32,
    pub(crate) conflicts: u32,
}

impl State {
    /// Returns the state that a change leads to.
    fn after(self, change: Change) -> Self {
        match change {
            Change::Start => match self {
                Self::Conflicted => Self::Resolving,
                Self::Waiting => Self::Open,
                unchanged => unchanged,
            },
            Change::Finish => Self::Ready,
            // The conflict is still in the worktree after the question.
            Change::Ask if self == Self::Resolving => Self::Resolving,
            Change::Ask | Change::Edit | Change::Message => Self::Open,
            Change::Wait => Self::Waiting,
            // An agent is only asked for its closing line once. If that doesn't help, it gets the task again.
            Change::Remind | Change::Fail if self == Self::Unclear => Self::Open,
            Change::Remind => Self::Unclear,
            Change::Fail => self,
            Change::Reject => Self::Rejected,
            Change::Conflict => Self::Conflicted,
            // The branch is back at the work that was submitted, so that can be submitted again.
            Change::AbortConflict => match self {
                Self::Rejected | Self::Conflicted | Self::Resolving => Self::Ready,
                unchanged => unchanged,
            },
        }
    }
}

impl Progress {
    /// Moves to the next state, and counts the change if it's a setback. Too many of those fail the task.
    pub(crate) fn apply(&mut self, change: Change, max_tries: u32) -> Verdict {
        let verdict = match (self.state, change) {
            // A second turn in a row without a closing line counts as a failed one.
            (_, Change::Fail) | (State::Unclear, Change::Remind) => Verdict::Retry,
            _ => Verdict::Continue,
        };
        self.state = self.state.after(change);

        if verdict == Verdict::Retry || matches!(change, Change::Reject) {
            self.failed_tries += 1;
        }
        if matches!(change, Change::Conflict) {
            self.conflicts += 1;
        }

        if self.failed_tries >= max_tries || self.conflicts > MAX_CONFLICTS {
            *self = Self::default();
            return Verdict::Fail;
        }
        verdict
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_transition_is_as_the_table_says() {
        use Change::{AbortConflict, Ask, Conflict, Edit, Fail, Finish, Message, Reject, Remind, Start, Wait};
        use State::{Conflicted, Open, Ready, Rejected, Resolving, Unclear, Waiting};

        // A cell has the next state, and then `!` if that costs a try.
        let states = [Open, Waiting, Unclear, Rejected, Conflicted, Resolving, Ready];
        #[rustfmt::skip]
        let table = [
            (Start,         "Open       Open       Unclear    Rejected   Resolving   Resolving  Ready"),
            (Finish,        "Ready      Ready      Ready      Ready      Ready       Ready      Ready"),
            (Ask,           "Open       Open       Open       Open       Open        Resolving  Open"),
            (Wait,          "Waiting    Waiting    Waiting    Waiting    Waiting     Waiting    Waiting"),
            (Remind,        "Unclear    Unclear    Open!      Unclear    Unclear     Unclear    Unclear"),
            (Fail,          "Open!      Waiting!   Open!      Rejected!  Conflicted! Resolving! Ready!"),
            (Reject,        "Rejected!  Rejected!  Rejected!  Rejected!  Rejected!   Rejected!  Rejected!"),
            (Conflict,      "Conflicted Conflicted Conflicted Conflicted Conflicted  Conflicted Conflicted"),
            (AbortConflict, "Open       Waiting    Unclear    Ready      Ready       Ready      Ready"),
            (Edit,          "Open       Open       Open       Open       Open        Open       Open"),
            (Message,       "Open       Open       Open       Open       Open        Open       Open"),
        ];

        for (change, row) in table {
            let cells = states.map(|state| {
                let mut progress = Progress {
                    state,
                    ..Progress::default()
                };
                progress.apply(change, 3);
                format!("{:?}{}", progress.state, "!".repeat(progress.failed_tries as usize))
            });
            assert_eq!(cells[..], row.split_whitespace().collect::<Vec<_>>(), "{change:?}");
        }
    }

    #[test]
    fn failed_turns_and_rejections_share_the_tries() {
        let mut progress = Progress::default();
        let verdicts =
            [Change::Fail, Change::Reject, Change::Conflict, Change::Reject].map(|change| progress.apply(change, 3));

        assert_eq!(
            verdicts,
            [Verdict::Retry, Verdict::Continue, Verdict::Continue, Verdict::Fail]
        );
        assert_eq!(progress, Progress::default());
    }
}
