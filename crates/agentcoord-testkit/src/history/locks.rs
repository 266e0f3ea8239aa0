//! Checks lock histories: that the invariants hold, and that a lock queue can explain the outcomes.
//!
//! Paths with the same first component, such as `a/x` and `a/`, form one object. Each object is checked separately, and
//! a request never spans objects.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_core::ids::Token;
use agentcoord_core::lock::{LockMode, LockPath};
use serde::{Deserialize, Serialize};
use todc_utils::specifications::Specification;

use super::linear::{Span, is_linearizable};
use super::told;

/// A call made by a process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    /// Requests one lock on some paths.
    Acquire {
        /// The paths, which all have the same first component.
        paths: Vec<LockPath>,
        /// Exclusive or shared.
        mode: LockMode,
        /// The owner's path within the process. An owner doesn't conflict with its ancestors.
        owner: String,
    },
    /// Releases a lock, or drops its guard, which releases it later.
    Release {
        /// Its paths.
        paths: Vec<LockPath>,
        /// Its token.
        token: Token,
    },
    /// Drops an acquire's future. Anything it was granted is released some time later.
    Withdraw {
        /// The acquire's call number.
        acquire: u64,
    },
    /// Asks whether a token protects a path.
    Verify {
        /// The path.
        path: LockPath,
        /// The token.
        token: Token,
    },
    /// Increments the number in an object's file, which is protected by an exclusive lock.
    Count {
        /// The file's name.
        file: String,
    },
    /// Ends a process's session, either voluntarily or because the process is killed.
    End {
        /// The process.
        process: u32,
    },
}

/// The outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The lock is held.
    Granted(Token),
    /// The path was taken, and the request did not wait.
    Contended,
    /// The wait timed out.
    TimedOut,
    /// Refused by a rule: a deadlock or an upgrade.
    Refused,
    /// The lock was released.
    Released,
    /// The lock was already gone.
    Stale,
    /// Whether the token protects the path.
    Current(bool),
    /// The new number in the file.
    Counted(u64),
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
    /// Locks that were granted.
    pub granted: usize,
    /// Requests that did not wait and found the path taken.
    pub contended: usize,
    /// Requests that timed out.
    pub timed_out: usize,
    /// Requests refused because of a deadlock or an upgrade.
    pub refused: usize,
    /// Objects, each with its own history.
    pub objects: usize,
    /// The number of calls on the busiest object.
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
        match operation.returned {
            None => report.unknown += 1,
            Some((_, Outcome::Granted(_))) => report.granted += 1,
            Some((_, Outcome::Contended)) => report.contended += 1,
            Some((_, Outcome::TimedOut)) => report.timed_out += 1,
            Some((_, Outcome::Refused)) => report.refused += 1,
            Some(_) => {}
        }
    }
    tokens_increase(history)?;
    counters_are_exact(history)?;
    for (object, history) in objects(history) {
        let judged = holders_exclude_each_other(&history).and_then(|()| has_an_order(&history));
        judged.map_err(|what| format!("{object}: {what}"))?;
        report.objects += 1;
        report.longest = report.longest.max(history.len());
    }
    Ok(report)
}

/// Groups the calls by object. A session end belongs to every object that its process used, and a withdrawal belongs to
/// the same object as its acquire.
fn objects(history: &[Operation]) -> BTreeMap<String, Vec<&Operation>> {
    let mut of_process: BTreeMap<u32, BTreeSet<String>> = BTreeMap::new();
    let mut of_acquire: BTreeMap<(u32, u64), String> = BTreeMap::new();
    for operation in history {
        if let Call::Acquire { paths, .. } = &operation.call {
            let object = object(paths.first());
            of_process.entry(operation.process).or_default().insert(object.clone());
            of_acquire.insert((operation.process, operation.number), object);
        }
    }
    let mut objects: BTreeMap<String, Vec<&Operation>> = BTreeMap::new();
    for operation in history {
        let concerned = match &operation.call {
            Call::Acquire { paths, .. } | Call::Release { paths, .. } => vec![object(paths.first())],
            Call::Verify { path, .. } => vec![object(Some(path))],
            Call::Withdraw { acquire } => of_acquire
                .get(&(operation.process, *acquire))
                .cloned()
                .into_iter()
                .collect(),
            Call::Count { .. } => Vec::new(),
            Call::End { process } => of_process.get(process).into_iter().flatten().cloned().collect(),
        };
        for object in concerned {
            objects.entry(object).or_default().push(operation);
        }
    }
    objects
}

fn object(path: Option<&LockPath>) -> String {
    path.and_then(|path| path.as_str().split('/').next())
        .unwrap_or_default()
        .to_owned()
}

/// Returns whether two paths overlap: they are equal, or one is a subtree that contains the other.
fn overlap(one: &LockPath, other: &LockPath) -> bool {
    let below = |a: &str, b: &str| b.strip_suffix('/').is_some_and(|dir| a == dir || a.starts_with(b));
    one == other || below(one.as_str(), other.as_str()) || below(other.as_str(), one.as_str())
}

/// Checks that tokens are unique, and that a lock requested after another was granted has a higher token.
fn tokens_increase(history: &[Operation]) -> Result<(), String> {
    let mut first: BTreeMap<Token, &Operation> = BTreeMap::new();
    for operation in history {
        if let Some((_, Outcome::Granted(token))) = operation.returned {
            match first.get(&token) {
                // The same process acquired the same lock again.
                Some(known) if known.process == operation.process => {}
                Some(known) => return Err(format!("one token, two grants:\n{}", told(&[known, operation]))),
                None => drop(first.insert(token, operation)),
            }
        }
    }
    let mut asked: Vec<(Token, &Operation)> = first.into_iter().collect();
    let mut there: Vec<(u64, Token, &Operation)> = asked
        .iter()
        .filter_map(|(token, o)| Some((o.returned?.0, *token, *o)))
        .collect();
    // Both lists are in chronological order, so a single pass compares each lock with all earlier ones.
    asked.sort_by_key(|(_, o)| o.invoked);
    there.sort_by_key(|(at, ..)| *at);
    let (mut there, mut highest) = (there.into_iter().peekable(), None::<(Token, &Operation)>);
    for (token, operation) in asked {
        while let Some((_, before, grant)) = there.next_if(|(at, ..)| *at < operation.invoked) {
            if highest.is_none_or(|(known, _)| known < before) {
                highest = Some((before, grant));
            }
        }
        if let Some((before, grant)) = highest.filter(|(before, _)| *before >= token) {
            return Err(format!("token {token} after {before}:\n{}", told(&[grant, operation])));
        }
    }
    Ok(())
}

/// Checks that every number was written once, and that each missing number can be attributed to a call with no outcome.
fn counters_are_exact(history: &[Operation]) -> Result<(), String> {
    let mut files: BTreeMap<&str, (BTreeSet<u64>, u64)> = BTreeMap::new();
    for operation in history {
        let Call::Count { file } = &operation.call else {
            continue;
        };
        let (numbers, unknown) = files.entry(file).or_default();
        match operation.returned {
            Some((_, Outcome::Counted(number))) if !numbers.insert(number) => {
                return Err(format!("{file}: {number} was written twice"));
            }
            Some(_) => {}
            None => *unknown += 1,
        }
    }
    for (file, (numbers, unknown)) in files {
        let missing = numbers.last().map_or(0, |last| last - numbers.len() as u64);
        if missing > unknown {
            return Err(format!(
                "{file}: {missing} numbers too many, of {unknown} writers without an answer"
            ));
        }
    }
    Ok(())
}

/// A held lock, from when its acquire returns until its release begins.
struct Held<'a> {
    grant: &'a Operation,
    from: u64,
    to: u64,
    token: Token,
}

/// Checks that conflicting locks are never held at the same time, and that the token of a held lock always verifies.
fn holders_exclude_each_other(history: &[&Operation]) -> Result<(), String> {
    let mut ends: BTreeMap<u32, u64> = BTreeMap::new();
    let mut releases: BTreeMap<(u32, Token), Vec<u64>> = BTreeMap::new();
    for operation in history {
        match &operation.call {
            Call::End { process } => drop(ends.insert(*process, operation.invoked)),
            Call::Release { token, .. } => {
                releases
                    .entry((operation.process, *token))
                    .or_default()
                    .push(operation.invoked);
            }
            _ => {}
        }
    }
    let held = |grant: &&'_ Operation| {
        let (from, Outcome::Granted(token)) = grant.returned? else {
            return None;
        };
        let released = releases
            .get(&(grant.process, token))
            .and_then(|all| all.iter().find(|at| **at >= from));
        let ended = ends.get(&grant.process);
        let to = released.into_iter().chain(ended).min().copied().unwrap_or(u64::MAX);
        Some((from, to, token))
    };
    let mut all: Vec<Held<'_>> = Vec::new();
    for grant in history {
        all.extend(held(grant).map(|(from, to, token)| Held { grant, from, to, token }));
    }
    all.sort_by_key(|held| held.from);
    let mut live: Vec<&Held<'_>> = Vec::new();
    for held in &all {
        live.retain(|other| other.to > held.from);
        if let Some(other) = live
            .iter()
            .find(|other| conflict(&held.grant.call, held.grant.process, other))
        {
            return Err(format!("two hold at once:\n{}", told(&[other.grant, held.grant])));
        }
        live.push(held);
    }
    for operation in history {
        let (Call::Verify { token, .. }, Some((at, Outcome::Current(false)))) = (&operation.call, operation.returned)
        else {
            continue;
        };
        let holds = |h: &&Held<'_>| h.grant.process == operation.process && h.token == *token;
        if let Some(held) = all
            .iter()
            .filter(holds)
            .find(|h| h.from <= operation.invoked && at <= h.to)
        {
            return Err(format!(
                "a holder has lost its lock:\n{}",
                told(&[held.grant, operation])
            ));
        }
    }
    Ok(())
}

fn conflict(call: &Call, process: u32, other: &Held<'_>) -> bool {
    let Call::Acquire { paths, mode, owner } = call else {
        return false;
    };
    let Call::Acquire {
        paths: theirs,
        mode: their_mode,
        owner: above,
    } = &other.grant.call
    else {
        return false;
    };
    let is_below = process == other.grant.process && owner.starts_with(above);
    let shared = *mode == LockMode::Shared && *their_mode == LockMode::Shared;
    !(is_below || shared) && paths.iter().any(|p| theirs.iter().any(|t| overlap(p, t)))
}

/// Checks that some ordering of the calls explains every outcome.
fn has_an_order(history: &[&Operation]) -> Result<(), String> {
    let fits = |until| is_linearizable::<Queue>(&spans(history, until));
    if fits(u64::MAX) {
        return Ok(());
    }
    // Every prefix of a valid history is valid, so the shortest invalid prefix ends with the impossible outcome.
    let mut returns: Vec<u64> = history.iter().filter_map(|o| o.returned.map(|(at, _)| at)).collect();
    returns.sort_unstable();
    let last = returns[returns.partition_point(|at| fits(*at)).min(returns.len() - 1)];
    let shown: Vec<&Operation> = history.iter().copied().filter(|o| o.invoked <= last).collect();
    let until = shown
        .iter()
        .position(|o| o.returned.is_some_and(|(at, _)| at == last))
        .unwrap_or(0);
    let from = until.saturating_sub(TOLD);
    Err(format!(
        "no order explains the last outcome of process {}:\n{}",
        shown[until].process,
        told(&shown[from..])
    ))
}

/// How many calls before the impossible outcome an error message shows.
const TOLD: usize = 30;

/// Returns a history's steps as they were known at a given time.
///
/// A call with no outcome isn't modeled as a step that can happen at any time, because there would be too many
/// orderings to try. Instead, a lock that could be released from now on is marked, and then removed when another step
/// needs it to be gone. A request that may have been granted can explain a contended outcome.
fn spans(history: &[&Operation], until: u64) -> Vec<Span<Step>> {
    let mut spans = Vec::new();
    for operation in history.iter().filter(|o| o.invoked <= until) {
        let (from, process, number) = (operation.invoked, operation.process, operation.number);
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
                let hold = |by| Hold {
                    by,
                    process,
                    owner: owner.clone(),
                    shared,
                    paths: paths.clone(),
                    goes: false,
                };
                match returned {
                    Some((to, Outcome::Granted(token))) => add(from, to, Step::Grant(hold(By::Token(token)))),
                    Some((to, Outcome::Contended)) => add(from, to, Step::Contend),
                    Some((to, Outcome::TimedOut)) => {
                        // The lock may have been offered to the request without being confirmed.
                        add(from, from, Step::Ask(hold(By::Request(number))));
                        add(from, from, Step::MayGo(process, By::Request(number)));
                        add(to, to, Step::Gone(process, By::Request(number)));
                    }
                    Some(_) => {}
                    None => add(from, from, Step::Ask(hold(By::Request(number)))),
                }
            }
            (Call::Release { token, .. }, Some((to, Outcome::Released))) => {
                add(from, to, Step::Release(process, By::Token(*token)));
            }
            (Call::Release { token, .. }, Some((to, _))) => add(from, to, Step::Gone(process, By::Token(*token))),
            (Call::Release { token, .. }, None) => add(from, from, Step::MayGo(process, By::Token(*token))),
            (Call::Withdraw { acquire }, _) => add(from, from, Step::MayGo(process, By::Request(*acquire))),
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
enum By {
    Token(Token),
    Request(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Hold {
    process: u32,
    by: By,
    owner: String,
    shared: bool,
    paths: Vec<LockPath>,
    /// Whether it may be released at any time.
    goes: bool,
}

#[derive(Clone, Debug)]
enum Step {
    Grant(Hold),
    /// A conflicting lock exists.
    Contend,
    /// A request that may have been granted, but whose response is unknown.
    Ask(Hold),
    /// From now on the lock may be released, if it is or will be held.
    MayGo(u32, By),
    Release(u32, By),
    /// The lock is not held.
    Gone(u32, By),
    Verify(LockPath, Token, bool),
    /// From now on, any of the process's locks may be released.
    MayEnd(u32),
    /// All of the process's locks have been released.
    Ended(u32),
}

/// The specification for one object's locks.
struct Queue;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Locks {
    newest: Option<Token>,
    holds: BTreeSet<Hold>,
    /// Requests that may have been granted, but whose responses are unknown.
    asked: BTreeSet<Hold>,
    ending: BTreeSet<u32>,
    ended: BTreeSet<u32>,
}

impl Hold {
    /// Returns whether this hold blocks a later one.
    fn excludes(&self, other: &Self) -> bool {
        let is_above = self.process == other.process && other.owner.starts_with(&self.owner);
        !(is_above || self.shared && other.shared)
            && self.paths.iter().any(|p| other.paths.iter().any(|o| overlap(p, o)))
    }

    fn is(&self, process: u32, by: By) -> bool {
        self.process == process && self.by == by
    }
}

impl Locks {
    /// Grants the lock if no conflicting hold remains after dropping the releasable ones. Returns whether it was
    /// granted.
    fn grant(&mut self, hold: &Hold) -> bool {
        let known = self.holds.iter().any(|h| {
            Hold {
                goes: false,
                ..h.clone()
            } == *hold
        });
        self.holds.retain(|other| !(other.goes && other.excludes(hold)));
        let By::Token(token) = hold.by else { return false };
        let is_free = !self.ended.contains(&hold.process) && !self.holds.iter().any(|other| other.excludes(hold));
        if known || !is_free || self.newest.is_some_and(|newest| newest >= token) {
            return known;
        }
        self.newest = Some(token);
        self.holds.insert(Hold {
            goes: self.ending.contains(&hold.process),
            ..hold.clone()
        });
        true
    }

    /// Returns whether a conflicting lock could exist. If only one request with an unknown outcome can explain it, that
    /// request is treated as granted.
    fn contend(&mut self) -> bool {
        if self.holds.is_empty() && self.asked.len() == 1 && self.asked.iter().all(|hold| !hold.goes) {
            self.holds = std::mem::take(&mut self.asked);
        }
        !self.holds.is_empty() || !self.asked.is_empty()
    }

    /// Marks holds that may be released from now on.
    fn mark(&mut self, of: impl Fn(&Hold) -> bool) {
        for holds in [&mut self.holds, &mut self.asked] {
            *holds = std::mem::take(holds)
                .into_iter()
                .map(|h| Hold {
                    goes: h.goes || of(&h),
                    ..h
                })
                .collect();
        }
    }

    /// Drops a lock if it's releasable, and returns whether it's no longer held.
    fn is_gone(&mut self, process: u32, by: By) -> bool {
        self.holds.retain(|hold| !(hold.goes && hold.is(process, by)));
        self.asked.retain(|hold| !hold.is(process, by));
        !self.holds.iter().any(|hold| hold.is(process, by))
    }
}

impl Specification for Queue {
    type State = Locks;
    type Operation = Step;

    fn init() -> Locks {
        Locks::default()
    }

    fn apply(step: &Step, locks: &Locks) -> (bool, Locks) {
        let mut next = locks.clone();
        let allowed = match step {
            Step::Grant(hold) => next.grant(hold),
            Step::Contend => next.contend(),
            Step::Ask(hold) => next.asked.insert(hold.clone()),
            Step::MayGo(process, by) => {
                next.mark(|hold| hold.is(*process, *by));
                true
            }
            Step::Release(process, by) => {
                next.holds.retain(|hold| !hold.is(*process, *by));
                next.holds.len() < locks.holds.len()
            }
            Step::Gone(process, by) => next.is_gone(*process, *by),
            Step::Verify(path, token, current) => {
                let is = |hold: &Hold| hold.by == By::Token(*token) && hold.paths.contains(path);
                if !current {
                    next.holds.retain(|hold| !(hold.goes && is(hold)));
                }
                next.holds.iter().any(is) == *current
            }
            Step::MayEnd(process) => {
                next.ending.insert(*process);
                next.mark(|hold| hold.process == *process);
                true
            }
            Step::Ended(process) => {
                next.ended.insert(*process);
                next.holds.retain(|hold| hold.process != *process);
                next.asked.retain(|hold| hold.process != *process);
                true
            }
        };
        (allowed, next)
    }
}
