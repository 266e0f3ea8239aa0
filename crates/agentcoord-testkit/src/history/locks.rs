//! Checks lock histories: that the invariants hold, and that a lock queue can explain the outcomes.
//!
//! Paths with the same first component, such as `a/x` and `a/`, form one object. Each object is checked separately, and
//! a request never spans objects.

mod call;
mod spec;

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_core::ids::Token;
use agentcoord_core::lock::{LockMode, LockPath};

use self::call::paths_overlap;
pub use self::call::{Call, Operation, Outcome};
use self::spec::check_linearizable;
use super::format_calls;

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

    check_token_order(history)?;
    check_counters(history)?;
    for (object, history) in group_by_object(history) {
        check_mutual_exclusion(&history)
            .and_then(|()| check_linearizable(&history))
            .map_err(|violation| format!("{object}: {violation}"))?;
        report.objects += 1;
        report.longest = report.longest.max(history.len());
    }
    Ok(report)
}

/// Groups the calls by object. A session end belongs to every object that its process used, and a withdrawal belongs to
/// the same object as its acquire.
fn group_by_object(history: &[Operation]) -> BTreeMap<String, Vec<&Operation>> {
    let mut objects_by_process: BTreeMap<u32, BTreeSet<String>> = BTreeMap::new();
    let mut object_by_acquire: BTreeMap<(u32, u64), String> = BTreeMap::new();
    for operation in history {
        if let Call::Acquire { paths, .. } = &operation.call {
            let object = object_name(paths.first());
            objects_by_process
                .entry(operation.process)
                .or_default()
                .insert(object.clone());
            object_by_acquire.insert((operation.process, operation.number), object);
        }
    }

    let mut objects: BTreeMap<String, Vec<&Operation>> = BTreeMap::new();
    for operation in history {
        let affected = match &operation.call {
            Call::Acquire { paths, .. } | Call::Release { paths, .. } => vec![object_name(paths.first())],
            Call::Verify { path, .. } => vec![object_name(Some(path))],
            Call::Withdraw { acquire } => object_by_acquire
                .get(&(operation.process, *acquire))
                .cloned()
                .into_iter()
                .collect(),
            Call::Count { .. } => Vec::new(),
            Call::End { process } => objects_by_process.get(process).into_iter().flatten().cloned().collect(),
        };
        for object in affected {
            objects.entry(object).or_default().push(operation);
        }
    }
    objects
}

fn object_name(path: Option<&LockPath>) -> String {
    path.and_then(|path| path.as_str().split('/').next())
        .unwrap_or_default()
        .to_owned()
}

/// Checks that tokens are unique, and that a lock requested after another was granted has a higher token.
fn check_token_order(history: &[Operation]) -> Result<(), String> {
    let mut first: BTreeMap<Token, &Operation> = BTreeMap::new();
    for operation in history {
        if let Some((_, Outcome::Granted(token))) = operation.returned {
            match first.get(&token) {
                // The same process acquired the same lock again.
                Some(known) if known.process == operation.process => {}
                Some(known) => return Err(format!("one token, two grants:\n{}", format_calls(&[known, operation]))),
                None => drop(first.insert(token, operation)),
            }
        }
    }

    let mut by_invocation: Vec<(Token, &Operation)> = first.into_iter().collect();
    let mut by_return: Vec<(u64, Token, &Operation)> = by_invocation
        .iter()
        .filter_map(|(token, operation)| Some((operation.returned?.0, *token, *operation)))
        .collect();
    // Both lists are in chronological order, so a single pass compares each lock with all earlier ones.
    by_invocation.sort_by_key(|(_, operation)| operation.invoked);
    by_return.sort_by_key(|(at, ..)| *at);

    let mut by_return = by_return.into_iter().peekable();
    let mut highest: Option<(Token, &Operation)> = None;
    for (token, operation) in by_invocation {
        while let Some((_, before, grant)) = by_return.next_if(|(at, ..)| *at < operation.invoked) {
            if highest.is_none_or(|(known, _)| known < before) {
                highest = Some((before, grant));
            }
        }
        if let Some((before, grant)) = highest.filter(|(before, _)| *before >= token) {
            return Err(format!(
                "token {token} after {before}:\n{}",
                format_calls(&[grant, operation])
            ));
        }
    }
    Ok(())
}

/// Checks that every number was written once, and that each missing number can be attributed to a call with no outcome.
fn check_counters(history: &[Operation]) -> Result<(), String> {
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
struct HeldInterval<'a> {
    grant: &'a Operation,
    from: u64,
    to: u64,
    token: Token,
}

/// Checks that conflicting locks are never held at the same time, and that the token of a held lock always verifies.
fn check_mutual_exclusion(history: &[&Operation]) -> Result<(), String> {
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
            .and_then(|times| times.iter().find(|at| **at >= from));
        let ended = ends.get(&grant.process);
        let to = released.into_iter().chain(ended).min().copied().unwrap_or(u64::MAX);
        Some((from, to, token))
    };

    let mut intervals: Vec<HeldInterval<'_>> = Vec::new();
    for grant in history {
        intervals.extend(held(grant).map(|(from, to, token)| HeldInterval { grant, from, to, token }));
    }
    intervals.sort_by_key(|held| held.from);

    let mut live: Vec<&HeldInterval<'_>> = Vec::new();
    for held in &intervals {
        live.retain(|other| other.to > held.from);
        if let Some(other) = live
            .iter()
            .find(|other| conflicts_with(&held.grant.call, held.grant.process, other))
        {
            return Err(format!(
                "two hold at once:\n{}",
                format_calls(&[other.grant, held.grant])
            ));
        }
        live.push(held);
    }

    for operation in history {
        let (Call::Verify { token, .. }, Some((at, Outcome::Current(false)))) = (&operation.call, operation.returned)
        else {
            continue;
        };
        let holds = |held: &&HeldInterval<'_>| held.grant.process == operation.process && held.token == *token;
        if let Some(held) = intervals
            .iter()
            .filter(holds)
            .find(|held| held.from <= operation.invoked && at <= held.to)
        {
            return Err(format!(
                "a holder has lost its lock:\n{}",
                format_calls(&[held.grant, operation])
            ));
        }
    }
    Ok(())
}

fn conflicts_with(call: &Call, process: u32, other: &HeldInterval<'_>) -> bool {
    let Call::Acquire { paths, mode, owner } = call else {
        return false;
    };
    let Call::Acquire {
        paths: theirs,
        mode: their_mode,
        owner: their_owner,
    } = &other.grant.call
    else {
        return false;
    };

    let is_descendant = process == other.grant.process && owner.starts_with(their_owner);
    let shared = *mode == LockMode::Shared && *their_mode == LockMode::Shared;
    !(is_descendant || shared)
        && paths
            .iter()
            .any(|path| theirs.iter().any(|other| paths_overlap(path, other)))
}
