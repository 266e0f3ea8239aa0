//! Tells commands when news will reach an agent, so that they only promise what will happen.

use std::path::Path;

use agentcoord::core::approval::ApprovalStatus;
use agentcoord::core::ids::Id;
use agentcoord::internal::process::{self, Liveness};
use agentcoord::task::TaskOutcome;

use crate::state::session::session_file;

/// How the hooks on this machine can get news to an agent.
#[derive(Clone, Copy, Debug)]
pub struct Reach {
    /// Whether its model sees what they say after a tool call.
    pub hears_after_tools: bool,
    /// Whether a waiter starts whenever it ends a turn.
    pub is_wakeable: bool,
    /// Whether one is waiting right now.
    pub has_waiter: bool,
    /// Whether other agents may still wake it. People always may.
    pub has_wakes_left: bool,
}

impl Reach {
    /// Returns `None` unless hooks in this clone act for the session.
    #[must_use]
    pub fn read(state_dir: &Path, session: &Id) -> Option<Self> {
        let state = session_file(state_dir, session).read_existing()?;

        Some(Self {
            hears_after_tools: state.hears_after_tools,
            is_wakeable: state.is_wakeable,
            has_wakes_left: state.has_wakes_left(),
            has_waiter: state
                .waiter
                .is_some_and(|waiter| process::is_alive(&waiter) == Liveness::Alive),
        })
    }
}

/// Records that an agent has seen its approval in this state. If that's pending, its hooks will announce the decision.
pub fn track_approval(state_dir: &Path, session: &Id, id: &str, status: ApprovalStatus) {
    let file = session_file(state_dir, session);
    if !file.path().exists() {
        return;
    }

    file.update(|state| match status {
        ApprovalStatus::Pending => state.approvals.insert(id.to_owned()),
        _ => state.approvals.remove(id),
    });
}

/// What an agent has just done with the queue.
#[derive(Clone, Copy, Debug)]
pub enum TaskActivity<'a> {
    /// It has added the task with this short ID.
    Added(&'a str),
    /// It has claimed this one.
    Claimed(&'a str),
    /// Its wait for a task with any of these tags has timed out.
    TimedOut(&'a [String]),
    /// It has found no task without waiting. If it has waited before, it goes back to that.
    FoundNothing,
    /// It has waited for some tasks.
    Waited {
        /// What it has seen of them.
        outcomes: &'a [TaskOutcome],
        /// Whether it's still waiting for the unfinished ones.
        has_timed_out: bool,
    },
}

/// Lets an agent's hooks continue a wait that has timed out. Returns whether they can wake it.
pub fn track_tasks(state_dir: &Path, session: &Id, activity: TaskActivity<'_>) -> bool {
    let file = session_file(state_dir, session);
    if !file.path().exists() {
        return false;
    }

    file.update(|state| {
        match activity {
            TaskActivity::Added(key) => state.relate_task(key),
            TaskActivity::Claimed(key) => {
                state.relate_task(key);
                // It isn't woken for more tasks until it runs out again.
                if let Some(tags) = state.awaited_claim.take() {
                    state.earlier_claim = Some(tags);
                }
                state.offered_tasks.clear();
            }
            TaskActivity::TimedOut(tags) => state.awaited_claim = Some(tags.to_vec()),
            TaskActivity::FoundNothing => {
                if let Some(tags) = state.earlier_claim.take() {
                    state.awaited_claim.get_or_insert(tags);
                }
                return state.awaited_claim.is_some() && state.will_be_woken();
            }
            TaskActivity::Waited {
                outcomes,
                has_timed_out,
            } => {
                for outcome in outcomes {
                    if outcome.is_finished() {
                        state.awaited_tasks.remove(&outcome.id);
                    } else if has_timed_out {
                        state.relate_task(&outcome.id);
                        state.awaited_tasks.insert(outcome.id.clone());
                    }
                }
            }
        }
        state.will_be_woken()
    })
}
