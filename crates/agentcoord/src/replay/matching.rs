//! Finds the saved call that a Python step is, by its arguments, and stops the run if it can't tell.
//!
//! A `@step` function's calls share a *label*, and are saved as `label#1`, `label#2` and so on. A call gets the name of
//! the oldest one with the same arguments that the run hasn't used. Without one, it gets a new name. But it only acts
//! once the run has reached each of its *rivals*: the saved calls that it may be, although their arguments differ.
//!
//! Nothing is ever matched by its position, unless a person has allowed that for the calls that a stop was about.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use agentcoord_core::limits;
use agentcoord_core::workflow::{StepIdentity, StepKind};
use agentcoord_system::quote::shell_quote;

use super::log::Doubt;
use super::open_calls::{Caller, Method};
use super::{Replay, WorkflowError};
use crate::failure::Failure;

/// What Python knows about a step.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Description {
    /// What's saved with it.
    pub identity: StepIdentity,
    /// The names of its arguments, in the same order.
    pub argument_names: Vec<String>,
    /// Whether its name is ours, and so means the same in every run.
    pub has_reliable_name: bool,
    /// The digests of the saved `@step` functions that this process doesn't define.
    pub missing_functions: Vec<u64>,
}

#[derive(Default)]
pub(super) struct Matching {
    /// By the name of their call.
    pub(super) descriptions: HashMap<String, Description>,
    /// The calls that a new one could be, by label and number. A step that fails comes back here.
    unused: HashMap<String, BTreeMap<u32, Unused>>,
    /// The same for the steps that the handler has named, by their function.
    named: HashMap<u64, Vec<String>>,
    /// The steps that were saved without any identity.
    anonymous: Vec<String>,
    /// No lower number is free for a new call with this label or name.
    next_numbers: HashMap<String, u32>,
    /// The calls that have got a new name.
    unmatched: HashSet<String>,
    /// The earlier enqueues that are only optional because nothing else has been saved since.
    trailing_enqueues: Vec<String>,
    /// How many of the earlier runs' steps are enqueues.
    pub(super) earlier_enqueues: usize,
}

struct Unused {
    name: String,
    identity: StepIdentity,
    /// Whether it's an enqueue that has a key, or that no step or wait has followed in its run. A dispatcher's list may
    /// well have changed since.
    is_optional: bool,
}

/// Why a new call may be a saved one.
enum Rival<'a> {
    OtherArguments(&'a String),
    /// Its function has gone, and may have been renamed.
    Renamed(&'a String),
    Anonymous(&'a String),
}

/// Appends a suffix to a name, which is shortened if necessary.
pub(crate) fn with_suffix(name: &str, suffix: &str) -> String {
    let end = name.floor_char_boundary(limits::STEP_NAME_BYTES - suffix.len());
    [&name[..end], suffix].concat()
}

impl Matching {
    /// Returns whether one of this run's calls is an enqueue.
    pub(super) fn is_enqueue(&self, name: &str) -> bool {
        self.descriptions.get(name).is_some_and(|call| call.identity.is_enqueue)
    }
}

impl Replay {
    /// Indexes the earlier runs' calls. Call this once, when the history has been loaded.
    pub(super) fn index_earlier_calls(&mut self) {
        let (history, matching) = (&self.history, &mut self.matching);
        let unsaved = history.log.unsaved.keys().filter(|name| !history.is_saved(name));

        let last_call = history.saved.iter().rposition(|name| !history.is_enqueue(name));

        for (position, name) in history.saved.iter().chain(unsaved).enumerate() {
            let saved = history.earlier.get(name);
            match history.identity(name) {
                _ if self.names.taken.contains(name) => {}
                Some(
                    identity @ StepIdentity {
                        label: Some(label),
                        number: Some(number),
                        ..
                    },
                ) => {
                    let is_optional = identity.key.is_some() || history.log.dropped_enqueues.contains(name);
                    let is_trailing = identity.is_enqueue && !is_optional && Some(position) > last_call;
                    matching.trailing_enqueues.extend(is_trailing.then(|| name.clone()));
                    let call = Unused {
                        name: name.clone(),
                        identity: identity.clone(),
                        is_optional: is_trailing || (identity.is_enqueue && is_optional),
                    };
                    matching.unused.entry(label.clone()).or_default().insert(*number, call);
                    matching.earlier_enqueues += usize::from(identity.is_enqueue && saved.is_some());
                }
                Some(identity) if saved.is_some() && !identity.is_nested => {
                    matching.named.entry(identity.function).or_default().push(name.clone());
                }
                None if saved.is_some_and(|step| matches!(step.kind, StepKind::Step { .. })) => {
                    matching.anonymous.push(name.clone());
                }
                _ => {}
            }
        }
    }

    /// Lists the digests of the `@step` functions that earlier runs have called.
    pub(crate) fn list_step_functions(&self) -> BTreeSet<u64> {
        let calls = self.matching.unused.values().flat_map(BTreeMap::values);
        let steps = calls.filter(|call| !call.identity.is_enqueue);
        steps.map(|call| call.identity.function).collect()
    }

    /// Returns the name that a call is saved under. It's the one that was given, unless that may repeat.
    pub(super) fn choose_name(&mut self, method: Method, name: &str, caller: &mut Caller) -> String {
        if method.is_wait() && self.names.taken.contains(name) {
            return self
                .number_name(name, 2, |replay, name| replay.names.taken.contains(name))
                .1;
        }
        let Some(call) = caller.description.as_mut().filter(|call| call.identity.label.is_some()) else {
            return name.to_owned();
        };

        let found = self.find_same_call(name, call).cloned();
        let kept = found.is_none().then(|| self.find_kept_call(name, call)).flatten();
        let Some(earlier) = found.or(kept.clone()) else {
            let (number, new) = self.number_name(name, 1, Self::is_name_in_use);
            call.identity.number = Some(number);
            self.matching.unmatched.insert(new.clone());
            return new;
        };

        let identity = self.history.identity(&earlier).cloned().unwrap_or_default();
        if let (Some(label), Some(number)) = (&identity.label, identity.number) {
            self.matching.unused.get_mut(label).map(|unused| unused.remove(&number));
        }
        call.identity.number = identity.number.filter(|_| identity.label == call.identity.label);
        if kept.is_some() {
            let number = call
                .identity
                .number
                .unwrap_or_else(|| self.number_name(name, 1, Self::is_name_in_use).0);
            call.identity.number = Some(number);
            self.history.keep_for(&earlier, &call.identity);
        }
        earlier
    }

    /// Returns the lowest free number from `first` on, and the name with that number.
    fn number_name(&mut self, name: &str, first: u32, is_used: impl Fn(&Self, &str) -> bool) -> (u32, String) {
        let mut number = self.matching.next_numbers.get(name).copied().unwrap_or(first);
        loop {
            let numbered = with_suffix(name, &format!("#{number}"));
            let unused = self.matching.unused.get(name);
            if !is_used(self, &numbered) && !unused.is_some_and(|unused| unused.contains_key(&number)) {
                self.matching.next_numbers.insert(name.to_owned(), number + 1);
                return (number, numbered);
            }
            number += 1;
        }
    }

    fn is_name_in_use(&self, name: &str) -> bool {
        self.has_reached(name) || self.history.is_saved(name) || self.history.log.unsaved.contains_key(name)
    }

    /// Lists the calls that share a label and are free to be used, oldest first.
    fn list_unused<'a>(&'a self, label: &str) -> impl Iterator<Item = &'a Unused> + use<'a> {
        self.matching.unused.get(label).into_iter().flat_map(BTreeMap::values)
    }

    /// Lists the unreached steps that the handler had named, before it made their function a `@step`.
    fn list_named(&self, function: u64) -> impl Iterator<Item = (&String, &StepIdentity)> {
        let names = self.matching.named.get(&function).into_iter().flatten();
        let unreached = names.filter(|name| !self.has_reached(name));
        unreached.filter_map(|name| Some((name, self.history.identity(name)?)))
    }

    fn find_same_call(&self, label: &str, call: &Description) -> Option<&String> {
        let (given, missing) = (&call.identity, &call.missing_functions);
        let find = |ignores_times| {
            // The function may have moved to another module.
            let is_same_function =
                |saved: &StepIdentity| saved.function == given.function || missing.contains(&saved.function);
            let unused = self.list_unused(label).map(|call| (&call.name, &call.identity));
            unused.chain(self.list_named(given.function)).find(|(name, saved)| {
                is_same_function(saved) && saved.fits(given, ignores_times) && !self.names.taken.contains(*name)
            })
        };
        let found = find(false).or_else(|| (!given.timeless.is_empty()).then(|| find(true)).flatten());
        found.map(|(name, _)| name)
    }

    /// Returns the rival whose result a person has told this call to keep.
    fn find_kept_call(&self, label: &str, call: &Description) -> Option<String> {
        self.history.accepted_doubt()?;
        self.list_rivals(label, call).find_map(|rival| match rival {
            Rival::OtherArguments(name) | Rival::Renamed(name) if self.history.is_accepted(name) => Some(name.clone()),
            _ => None,
        })
    }

    /// Makes a failed step's name available to the next call with the same arguments.
    pub(super) fn release_name(&mut self, name: &str) {
        if let Some(identity) = self.history.identity(name)
            && let Some((label, number)) = identity.label.clone().zip(identity.number)
        {
            let call = Unused {
                name: name.to_owned(),
                identity: identity.clone(),
                is_optional: identity.is_enqueue,
            };
            self.matching.unused.entry(label).or_default().insert(number, call);
        }
    }

    /// Keeps the enqueues that this run has left out from being expected, once a step or a wait is saved after them.
    pub(super) fn drop_unreached_enqueues(&mut self) {
        for name in std::mem::take(&mut self.matching.trailing_enqueues) {
            if !self.has_reached(&name) {
                self.history.drop_enqueue(name);
            }
        }
    }

    /// Keeps later calls from using the names of a finished section's calls, because replays skip them all.
    pub(super) fn retire_names(&mut self, names: &BTreeSet<String>) {
        for name in names {
            let identity = self.history.identity(name);
            if let Some((label, number)) = identity.and_then(|identity| identity.label.as_ref().zip(identity.number)) {
                self.matching.unused.get_mut(label).map(|unused| unused.remove(&number));
            }
        }
    }

    fn list_rivals<'a>(&'a self, label: &str, call: &'a Description) -> impl Iterator<Item = Rival<'a>> + use<'a> {
        let given = &call.identity;
        // A new key is a new call.
        let similar = self.list_unused(label).filter(|call| !call.is_optional);
        let similar = similar.map(|call| (&call.name, &call.identity));
        let similar = similar.filter(|(_, saved)| saved.key.is_none() || given.key.is_none());
        let similar = similar
            .filter(|(_, saved)| saved.function == given.function || call.missing_functions.contains(&saved.function));
        let similar = similar.chain(self.list_named(given.function)).map(|(name, _)| name);

        let others = self
            .matching
            .unused
            .keys()
            .filter(|_| !call.missing_functions.is_empty());
        let others = others.flat_map(|label| self.list_unused(label));
        let renamed = others.map(|call| (&call.name, &call.identity)).filter(|(_, saved)| {
            let has_arguments = saved.key.is_some() || !saved.arguments.is_empty();
            has_arguments && call.missing_functions.contains(&saved.function) && saved.fits(given, true)
        });

        let is_expected = |name: &&String| self.is_expected(name);
        let anonymous = self
            .matching
            .anonymous
            .iter()
            .filter(|name| !given.is_enqueue && !self.history.is_accepted(name));
        (similar.filter(is_expected).map(Rival::OtherArguments))
            .chain(renamed.map(|(name, _)| name).filter(is_expected).map(Rival::Renamed))
            .chain(anonymous.filter(is_expected).map(Rival::Anonymous))
    }

    /// Returns whether a faithful replay would reach a call without running any other first.
    fn is_expected(&self, name: &str) -> bool {
        !self.has_reached(name) && self.history.has_outcome(name) && !self.follows_retried_failure(name)
    }

    /// Returns whether a step was saved while another, which this run has reached, was waiting to be retried. That
    /// failure may have let it start, for example by freeing a permit.
    fn follows_retried_failure(&self, name: &str) -> bool {
        let history = &self.history;
        let mut retried = history.log.forgotten.iter().filter(|(step, _)| self.has_reached(step));
        retried.any(|(step, failed_at)| {
            // A failure has no place among the saved steps, so it may have come at any time.
            if !history.is_saved(name) {
                return true;
            }
            let later = history.saved.iter().skip(*failed_at);
            later.take_while(|saved| *saved != step).any(|saved| saved == name)
        })
    }

    /// Returns why a `@step` call that matches no saved one mustn't act yet.
    pub(super) fn find_rival(&self, name: &str) -> Option<Failure> {
        let call = self
            .matching
            .descriptions
            .get(name)
            .filter(|_| self.matching.unmatched.contains(name))?;
        let label = call.identity.label.as_deref()?;

        Some(match self.list_rivals(label, call).next()? {
            Rival::OtherArguments(saved) => {
                let change = self.describe_change(saved, call);
                let alternative = if call.identity.is_enqueue {
                    ""
                } else {
                    ", or use `@step(key=...)`"
                };
                let problem = format!(
                    "`{saved}` was saved with {change}, and this run hasn't reached it. If that changes between runs, \
                     make it in a step{alternative}"
                );
                self.refuse_changed_step(name, label, saved, &problem)
            }
            Rival::Renamed(saved) => {
                let problem =
                    format!("it has the arguments of `{saved}`, whose function has gone, so it may be that call");
                self.refuse_changed_step(name, label, saved, &problem)
            }
            Rival::Anonymous(saved) => {
                let reason = format!(
                    "step `{label}` may be the saved step `{saved}`, which can only be found by its name. Keep using \
                     `task.step` until the tasks that it has saved steps for have finished, and then run {}. If it's \
                     another call, run {}",
                    self.retry_command(),
                    self.resume_command()
                );
                Failure::refusal(name, reason)
            }
        })
    }

    /// Records which saved calls a stop is about, so that `--resume` covers those and no others.
    pub(crate) fn record_doubts(&mut self, name: &str) {
        let Some(call) = self.matching.descriptions.get(name) else {
            return;
        };
        let rivals = self.list_rivals(call.identity.label.as_deref().unwrap_or_default(), call);
        let names = rivals.map(|(Rival::OtherArguments(name) | Rival::Renamed(name) | Rival::Anonymous(name))| name);
        let doubt = Doubt {
            call: name.to_owned(),
            steps: names.cloned().collect(),
        };
        if call.identity.label.is_some() && !doubt.steps.is_empty() {
            self.history.set_doubt(doubt);
        }
    }

    /// Fails unless a call may have the outcome that's saved under its name.
    pub(super) fn check_saved_call(&mut self, name: &str, is_failure: bool) -> Result<(), WorkflowError> {
        let saved = match is_failure {
            // Only the first try's arguments are known.
            true => self
                .history
                .failed_identity(name)
                .filter(|_| self.names.tries[name] == 1),
            false => self.history.identity(name).filter(|_| self.history.is_saved(name)),
        };
        let (Some(saved), Some(call)) = (saved, self.matching.descriptions.get(name)) else {
            return Ok(());
        };

        // A number is usually a position, and a list may have changed since.
        let is_position = name.ends_with(|last: char| last.is_ascii_digit());
        let is_named = call.identity.label.is_none() && !call.has_reliable_name;
        let has_moved = is_named && is_position && !saved.fits(&call.identity, true);
        if !has_moved && (is_failure || saved.changed_argument.is_none()) {
            return Ok(());
        }
        if self.history.is_accepted(name) {
            let identity = call.identity.clone();
            self.history.keep_for(name, &identity);
            return Ok(());
        }

        let refusal = match &saved.changed_argument {
            Some(argument) if !has_moved => self.refuse_lost_change(name, argument),
            _ => {
                let problem = format!(
                    "it was saved with {}. A name that ends in a number may be a position, so it could get another \
                     call's result; use `@step` instead, with `key=` if the arguments change between runs",
                    self.describe_change(name, call)
                );
                self.refuse_changed_step(name, name, name, &problem)
            }
        };

        // One answer covers a whole loop, or all the tools of an agent's finished run.
        let is_covered = |step: &&String| {
            let other = self.history.identity(step);
            other.is_some_and(|other| other.function == saved.function && (!has_moved || !self.has_reached(step)))
        };
        let ahead = self.history.saved.iter().filter(is_covered);
        let steps = ahead.cloned().chain([name.to_owned()]).collect();
        let call = name.to_owned();
        self.history.set_doubt(Doubt { call, steps });
        Err(self.halt_with(refusal))
    }

    fn describe_change(&self, saved: &str, call: &Description) -> String {
        let saved = self.history.identity(saved).cloned().unwrap_or_default();
        let position = saved.find_other_argument(&call.identity, true);
        match position.and_then(|position| call.argument_names.get(position)) {
            _ if saved.key.is_some() => "a key".to_owned(),
            Some(argument) => format!("another value for `{argument}`"),
            None => "other arguments".to_owned(),
        }
    }

    fn refuse_changed_step(&self, name: &str, label: &str, saved: &str, problem: &str) -> Failure {
        let summary = format!("step {} has changed", shell_quote(label));
        let reason = format!(
            "{summary}: {problem}. To repeat that call and everything after it, run {}. If it's the same call, and not \
             another item of a list, keep its saved result with {}, or for every task that has stopped here, \
             `agentcoord tasks retry --error {} --resume --yes`",
            self.redo_command(saved),
            self.resume_command(),
            shell_quote(&summary)
        );
        Failure::refusal(name, reason)
    }

    fn refuse_lost_change(&self, name: &str, argument: &str) -> Failure {
        let reason = format!(
            "step `{name}` changed `{argument}`, and a replay that skipped it would lose that change. Have it return \
             the new value instead, and run {}. If the change doesn't matter, run {}",
            self.redo_command(name),
            self.resume_command()
        );
        Failure::refusal(name, reason)
    }

    /// Records what a step's function has changed: an argument, and the captured variables at these positions.
    pub(crate) fn record_changes(&mut self, name: &str, argument: Option<String>, variables: &[usize]) {
        let Some(call) = self.matching.descriptions.get_mut(name) else {
            return;
        };
        // Another branch may have made the change.
        call.identity.changed_argument = argument.filter(|_| !self.open.get(name).has_overlapped);
        for position in variables {
            if let Some(digest) = call.identity.arguments.get_mut(*position) {
                *digest = StepIdentity::ANY;
            }
        }
    }

    /// Remembers what a step was, although it has no result to be saved with.
    pub(super) fn record_unsaved(&mut self, name: &str) {
        if let Some(identity) = self.identity_to_save(name) {
            self.history.set_unsaved(name, identity);
        }
    }
}
