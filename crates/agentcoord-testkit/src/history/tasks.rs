//! Checks task histories: one owner per attempt, one completion per task, and no changes after a claim is lost.
//!
//! Each task is a separate object. A claim with an unknown outcome is left out of the ordering, because its task is
//! released when its future is dropped or its session ends, and no other call observes it before then.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_core::ids::Token;
use agentcoord_core::task::TaskStatus;
use serde::{Deserialize, Serialize};
use todc_utils::specifications::Specification;

use super::format_calls;
use super::linear::{Span, is_linearizable};

/// A call made by a process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    /// Claims any task, for as long as the session lasts or for a lease that may run out.
    Claim {
        /// Whether the claim has a lease.
        leased: bool,
    },
    /// Completes a claimed task.
    Complete(String, Token),
    /// Fails a claimed task, with or without a retry.
    Fail(String, Token, bool),
    /// Releases a claimed task.
    Release(String, Token),
    /// Reads a task.
    Read(String),
    /// Ends a process's session, either voluntarily or because the process is killed.
    End(u32),
}

/// The outcome of a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The process has claimed the task.
    Claimed(String, Token),
    /// No task matched in time.
    Nothing,
    /// The task is in this state now.
    Now(TaskStatus),
    /// The claim had already ended.
    Stale,
    /// The session has ended.
    Ended,
}

/// A call with its outcome.
pub type Operation = super::Operation<Call, Outcome>;

/// Statistics from a checked history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Calls across all processes.
    pub calls: usize,
    /// Calls without a known outcome.
    pub unknown: usize,
    /// Tasks that were claimed or read.
    pub tasks: usize,
    /// Claims that got a task.
    pub claimed: usize,
    /// Completions that were acknowledged.
    pub completed: usize,
    /// Calls made with a claim that had been lost.
    pub stale: usize,
    /// The number of calls on the busiest task.
    pub longest: usize,
}

/// Checks a history.
///
/// # Errors
/// Returns a violation, with the calls that demonstrate it.
pub fn check(history: &[Operation]) -> Result<Report, String> {
    let mut report = Report {
        calls: history.len(),
        ..Report::default()
    };

    for operation in history {
        match (&operation.call, &operation.returned) {
            (_, None) => report.unknown += 1,
            (_, Some((_, Outcome::Claimed(..)))) => report.claimed += 1,
            (_, Some((_, Outcome::Stale))) => report.stale += 1,
            (Call::Complete(..), Some((_, Outcome::Now(_)))) => report.completed += 1,
            _ => {}
        }
    }

    for (task, history) in group_by_task(history) {
        check_single_completion(&history)
            .and_then(|()| check_linearizable(&task, &history))
            .map_err(|violation| format!("task {task}: {violation}"))?;
        report.tasks += 1;
        report.longest = report.longest.max(history.len());
    }
    Ok(report)
}

/// Groups the calls by task. A session end belongs to every task that its process claimed.
fn group_by_task(history: &[Operation]) -> BTreeMap<String, Vec<&Operation>> {
    let mut tasks: BTreeMap<String, Vec<&Operation>> = BTreeMap::new();
    let mut claimed: BTreeMap<u32, BTreeSet<&str>> = BTreeMap::new();
    for operation in history {
        if let Some((_, Outcome::Claimed(key, _))) = &operation.returned {
            claimed.entry(operation.process).or_default().insert(key);
        }
    }

    for operation in history {
        match (&operation.call, &operation.returned) {
            (Call::Claim { .. }, Some((_, Outcome::Claimed(key, _))))
            | (Call::Complete(key, _) | Call::Fail(key, ..) | Call::Release(key, _) | Call::Read(key), _) => {
                tasks.entry(key.clone()).or_default().push(operation);
            }
            (Call::Claim { .. }, _) => {}
            (Call::End(process), _) => {
                for key in claimed.get(process).into_iter().flatten() {
                    tasks.entry((*key).to_owned()).or_default().push(operation);
                }
            }
        }
    }
    tasks
}

/// Checks that at most one completion of a task is acknowledged.
fn check_single_completion(history: &[&Operation]) -> Result<(), String> {
    let is_completion = |operation: &&Operation| {
        matches!(
            (&operation.call, &operation.returned),
            (Call::Complete(..), Some((_, Outcome::Now(TaskStatus::Completed))))
        )
    };

    let completions: Vec<&Operation> = history.iter().copied().filter(is_completion).collect();
    if completions.len() > 1 {
        Err(format!("completed more than once:\n{}", format_calls(&completions)))
    } else {
        Ok(())
    }
}

/// Checks that some ordering of the calls explains every outcome.
fn check_linearizable(task: &str, history: &[&Operation]) -> Result<(), String> {
    let mut spans = Vec::new();
    for operation in history {
        let process = operation.process;
        let returned = operation.returned.as_ref();
        let to = returned.map(|(at, _)| *at);
        let outcome = returned.map(|(_, outcome)| outcome);
        let step = match (&operation.call, outcome) {
            (Call::Claim { leased }, Some(Outcome::Claimed(_, token))) => {
                if *leased {
                    let step = Step::MayFinish(process, *token, TaskStatus::Pending);
                    spans.push(Span {
                        from: operation.invoked,
                        to: None,
                        step,
                    });
                }
                Step::Claim(process, *token)
            }
            (Call::Claim { .. }, _) => continue,
            (
                Call::Complete(_, token) | Call::Fail(_, token, _) | Call::Release(_, token),
                Some(Outcome::Now(status)),
            ) => Step::Finish(process, *token, *status),
            (Call::Complete(_, token) | Call::Fail(_, token, _) | Call::Release(_, token), Some(_)) => {
                Step::Gone(process, *token)
            }
            (Call::Complete(_, token), None) => Step::MayFinish(process, *token, TaskStatus::Completed),
            (Call::Fail(_, token, true) | Call::Release(_, token), None) => {
                Step::MayFinish(process, *token, TaskStatus::Pending)
            }
            (Call::Fail(_, token, false), None) => Step::MayFinish(process, *token, TaskStatus::Failed),
            (Call::Read(_), Some(Outcome::Now(status))) => Step::Read(*status),
            (Call::Read(_), _) => continue,
            (Call::End(process), _) => Step::End(*process),
        };
        spans.push(Span {
            from: operation.invoked,
            to,
            step,
        });
    }

    if is_linearizable::<TaskSpec>(&spans) {
        return Ok(());
    }
    Err(format!(
        "no order explains what was seen of {task}:\n{}",
        format_calls(history)
    ))
}

#[derive(Clone, Debug)]
enum Step {
    Claim(u32, Token),
    /// The claim is released, and the task changes to this state.
    Finish(u32, Token, TaskStatus),
    /// Like `Finish` if the claim still exists, and otherwise a no-op.
    MayFinish(u32, Token, TaskStatus),
    /// The claim is gone.
    Gone(u32, Token),
    Read(TaskStatus),
    End(u32),
}

/// The specification of a task.
struct TaskSpec;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    /// Stored as a string, because it's part of the states that the search memoizes.
    status: &'static str,
    claim: Option<(u32, Token)>,
    newest: Option<Token>,
    ended: BTreeSet<u32>,
}

impl State {
    fn finish(&mut self, claim: (u32, Token), status: TaskStatus) -> bool {
        let is_current = self.claim == Some(claim);
        if is_current {
            self.claim = None;
            self.status = status.word();
        }
        is_current
    }
}

impl Specification for TaskSpec {
    type State = State;
    type Operation = Step;

    fn init() -> State {
        State {
            status: TaskStatus::Pending.word(),
            claim: None,
            newest: None,
            ended: BTreeSet::new(),
        }
    }

    fn apply(step: &Step, state: &State) -> (bool, State) {
        let mut next = state.clone();
        let pending = TaskStatus::Pending.word();
        // A scheduled task's delay runs out on its own.
        let is_claimable = state.status == pending || state.status == TaskStatus::Scheduled.word();

        let allowed = match step {
            Step::Claim(process, token) => {
                next.claim = Some((*process, *token));
                next.newest = Some(*token);
                next.status = TaskStatus::Claimed.word();
                is_claimable && state.newest < Some(*token) && !state.ended.contains(process)
            }
            Step::Finish(process, token, status) => next.finish((*process, *token), *status),
            Step::MayFinish(process, token, status) => {
                next.finish((*process, *token), *status);
                true
            }
            Step::Gone(process, token) => state.claim != Some((*process, *token)),
            // Workers with unknown outcomes may have lost the task often enough for it to be marked dead.
            Step::Read(TaskStatus::Dead) => is_claimable || state.status == TaskStatus::Dead.word(),
            Step::Read(status) => state.status == status.word(),
            Step::End(process) => {
                next.ended.insert(*process);
                if state.claim.is_some_and(|(claimer, _)| claimer == *process) {
                    next.claim = None;
                    next.status = pending;
                }
                true
            }
        };
        (allowed, next)
    }
}
