//! The sequential specification of one object's locks, and the search for an ordering of calls that satisfies it.

use std::collections::BTreeSet;

use agentcoord_core::ids::Token;
use agentcoord_core::lock::{LockMode, LockPath};
use todc_utils::specifications::Specification;

use super::call::{Call, Operation, Outcome, paths_overlap};
use crate::history::format_calls;
use crate::history::linear::{Span, is_linearizable};

/// How many calls before the impossible outcome an error message shows.
const CONTEXT_CALLS: usize = 30;

/// Checks that some ordering of the calls explains every outcome.
pub(super) fn check_linearizable(history: &[&Operation]) -> Result<(), String> {
    let is_valid_until = |until| is_linearizable::<LockSpec>(&build_spans(history, until));
    if is_valid_until(u64::MAX) {
        return Ok(());
    }

    // Every prefix of a valid history is valid, so the shortest invalid prefix ends with the impossible outcome.
    let mut returns: Vec<u64> = history
        .iter()
        .filter_map(|operation| operation.returned.map(|(at, _)| at))
        .collect();
    returns.sort_unstable();
    let last = returns[returns.partition_point(|at| is_valid_until(*at)).min(returns.len() - 1)];

    let shown: Vec<&Operation> = history
        .iter()
        .copied()
        .filter(|operation| operation.invoked <= last)
        .collect();
    let until = shown
        .iter()
        .position(|operation| operation.returned.is_some_and(|(at, _)| at == last))
        .unwrap_or(0);
    let from = until.saturating_sub(CONTEXT_CALLS);
    Err(format!(
        "no order explains the last outcome of process {}:\n{}",
        shown[until].process,
        format_calls(&shown[from..])
    ))
}

/// Returns a history's steps as they were known at a given time.
///
/// A call with no outcome isn't modeled as a step that can happen at any time, because there would be too many
/// orderings to try. Instead, a lock that could be released from now on is marked, and then removed when another step
/// needs it to be gone. A request that may have been granted can explain a contended outcome.
fn build_spans(history: &[&Operation], until: u64) -> Vec<Span<Step>> {
    let mut spans = Vec::new();
    for operation in history.iter().filter(|operation| operation.invoked <= until) {
        let from = operation.invoked;
        let process = operation.process;
        let number = operation.number;
        let returned = operation.returned.filter(|(at, _)| *at <= until);
        let mut add = |from, to, step| {
            spans.push(Span {
                from,
                to: Some(to),
                step,
            });
        };

        match (&operation.call, returned) {
            (Call::Acquire { paths, mode, owner }, returned) => {
                let shared = *mode == LockMode::Shared;
                let hold = |id| Hold {
                    id,
                    process,
                    owner: owner.clone(),
                    shared,
                    paths: paths.clone(),
                    is_releasable: false,
                };
                match returned {
                    Some((to, Outcome::Granted(token))) => add(from, to, Step::Grant(hold(HoldId::Token(token)))),
                    Some((to, Outcome::Contended)) => add(from, to, Step::Contend),
                    Some((to, Outcome::TimedOut)) => {
                        // The lock may have been offered to the request without being confirmed.
                        add(from, from, Step::MayAcquire(hold(HoldId::Request(number))));
                        add(from, from, Step::MayRelease(process, HoldId::Request(number)));
                        add(to, to, Step::Gone(process, HoldId::Request(number)));
                    }
                    Some(_) => {}
                    None => add(from, from, Step::MayAcquire(hold(HoldId::Request(number)))),
                }
            }
            (Call::Release { token, .. }, Some((to, Outcome::Released))) => {
                add(from, to, Step::Release(process, HoldId::Token(*token)));
            }
            (Call::Release { token, .. }, Some((to, _))) => add(from, to, Step::Gone(process, HoldId::Token(*token))),
            (Call::Release { token, .. }, None) => add(from, from, Step::MayRelease(process, HoldId::Token(*token))),
            (Call::Withdraw { acquire }, _) => add(from, from, Step::MayRelease(process, HoldId::Request(*acquire))),
            (Call::Verify { path, token }, Some((to, Outcome::Current(current)))) => {
                add(from, to, Step::Verify(path.clone(), *token, current));
            }
            (Call::Verify { .. } | Call::Count { .. }, _) => {}
            (Call::End { process }, returned) => {
                add(from, from, Step::MayEnd(*process));
                if let Some((to, _)) = returned {
                    add(to, to, Step::Ended(*process));
                }
            }
        }
    }
    spans
}

/// Identifies a hold: by its token, or by its request when the token is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum HoldId {
    Token(Token),
    Request(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Hold {
    process: u32,
    id: HoldId,
    owner: String,
    shared: bool,
    paths: Vec<LockPath>,
    /// Whether it may be released at any time.
    is_releasable: bool,
}

#[derive(Clone, Debug)]
enum Step {
    Grant(Hold),
    /// A conflicting lock exists.
    Contend,
    /// A request that may have been granted, but whose response is unknown.
    MayAcquire(Hold),
    /// From now on the lock may be released, if it is or will be held.
    MayRelease(u32, HoldId),
    Release(u32, HoldId),
    /// The lock is not held.
    Gone(u32, HoldId),
    Verify(LockPath, Token, bool),
    /// From now on, any of the process's locks may be released.
    MayEnd(u32),
    /// All of the process's locks have been released.
    Ended(u32),
}

/// The specification for one object's locks.
struct LockSpec;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct LockState {
    newest: Option<Token>,
    holds: BTreeSet<Hold>,
    /// Requests that may have been granted, but whose responses are unknown.
    in_doubt: BTreeSet<Hold>,
    ending: BTreeSet<u32>,
    ended: BTreeSet<u32>,
}

impl Hold {
    /// Returns whether this hold blocks a later one.
    fn excludes(&self, other: &Self) -> bool {
        let is_ancestor = self.process == other.process && other.owner.starts_with(&self.owner);
        !(is_ancestor || self.shared && other.shared)
            && self
                .paths
                .iter()
                .any(|path| other.paths.iter().any(|theirs| paths_overlap(path, theirs)))
    }

    fn has_id(&self, process: u32, id: HoldId) -> bool {
        self.process == process && self.id == id
    }
}

impl LockState {
    /// Grants the lock if no conflicting hold remains after dropping the releasable ones. Returns whether it was
    /// granted.
    fn grant(&mut self, hold: &Hold) -> bool {
        let known = self.holds.iter().any(|held| {
            let unmarked = Hold {
                is_releasable: false,
                ..held.clone()
            };
            unmarked == *hold
        });
        self.holds
            .retain(|other| !(other.is_releasable && other.excludes(hold)));

        let HoldId::Token(token) = hold.id else { return false };
        let is_free = !self.ended.contains(&hold.process) && !self.holds.iter().any(|other| other.excludes(hold));
        if known || !is_free || self.newest.is_some_and(|newest| newest >= token) {
            return known;
        }

        self.newest = Some(token);
        self.holds.insert(Hold {
            is_releasable: self.ending.contains(&hold.process),
            ..hold.clone()
        });
        true
    }

    /// Returns whether a conflicting lock could exist. If only one request with an unknown outcome can explain it, that
    /// request is treated as granted.
    fn contend(&mut self) -> bool {
        if self.holds.is_empty() && self.in_doubt.len() == 1 && self.in_doubt.iter().all(|hold| !hold.is_releasable) {
            self.holds = std::mem::take(&mut self.in_doubt);
        }
        !self.holds.is_empty() || !self.in_doubt.is_empty()
    }

    /// Marks holds that may be released from now on.
    fn mark_releasable(&mut self, predicate: impl Fn(&Hold) -> bool) {
        for holds in [&mut self.holds, &mut self.in_doubt] {
            *holds = std::mem::take(holds)
                .into_iter()
                .map(|held| Hold {
                    is_releasable: held.is_releasable || predicate(&held),
                    ..held
                })
                .collect();
        }
    }

    /// Drops a lock if it's releasable, and returns whether it's no longer held.
    fn try_release(&mut self, process: u32, id: HoldId) -> bool {
        self.holds
            .retain(|hold| !(hold.is_releasable && hold.has_id(process, id)));
        self.in_doubt.retain(|hold| !hold.has_id(process, id));
        !self.holds.iter().any(|hold| hold.has_id(process, id))
    }
}

impl Specification for LockSpec {
    type State = LockState;
    type Operation = Step;

    fn init() -> LockState {
        LockState::default()
    }

    fn apply(step: &Step, locks: &LockState) -> (bool, LockState) {
        let mut next = locks.clone();
        let allowed = match step {
            Step::Grant(hold) => next.grant(hold),
            Step::Contend => next.contend(),
            Step::MayAcquire(hold) => next.in_doubt.insert(hold.clone()),
            Step::MayRelease(process, id) => {
                next.mark_releasable(|hold| hold.has_id(*process, *id));
                true
            }
            Step::Release(process, id) => {
                next.holds.retain(|hold| !hold.has_id(*process, *id));
                next.holds.len() < locks.holds.len()
            }
            Step::Gone(process, id) => next.try_release(*process, *id),
            Step::Verify(path, token, current) => {
                let protects_path = |hold: &Hold| hold.id == HoldId::Token(*token) && hold.paths.contains(path);
                if !current {
                    next.holds.retain(|hold| !(hold.is_releasable && protects_path(hold)));
                }
                next.holds.iter().any(protects_path) == *current
            }
            Step::MayEnd(process) => {
                next.ending.insert(*process);
                next.mark_releasable(|hold| hold.process == *process);
                true
            }
            Step::Ended(process) => {
                next.ended.insert(*process);
                next.holds.retain(|hold| hold.process != *process);
                next.in_doubt.retain(|hold| hold.process != *process);
                true
            }
        };
        (allowed, next)
    }
}
