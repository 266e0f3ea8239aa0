//! The queue of landings: the order of the branches, and what `status`, `me` and `land` show of it.

use std::collections::BTreeSet;

use agentcoord::core::agent::Agent;
use agentcoord::core::lock::LockPath;
use agentcoord::core::store::Backend;
use serde::Serialize;

use super::state::{DIRECTORY, Entry, Phase, State};
use super::target::Target;
use super::view::Place;
use crate::context::Context;
use crate::error::CliError;
use crate::output::text::line;
use crate::process::checkout::Checkout;

/// Returns the name of the lock on a target. Its queue is the order of the landings.
pub(super) fn lock(target: &str) -> String {
    format!("@land/{target}")
}

pub(super) fn intent(branch: &str) -> String {
    format!("land {branch}")
}

/// Returns the branches in the queue for a target, the first one first. Those of other clones are not among them.
///
/// # Errors
/// When the store cannot be read.
pub(super) async fn order(context: &Context, checkout: &Checkout, target: &str) -> Result<Vec<Entry>, CliError> {
    let path: LockPath = context.lock_path(&lock(target))?;
    let around = context.store().await?.locks().around(&path).await?;
    let queue = around.into_iter().filter(|(held, _)| *held == path).flat_map(|(_, state)| {
        let holders = state.holders.into_iter().map(|lock| lock.record.intent);
        holders.chain(state.waiters.into_iter().map(|waiter| waiter.record.intent)).collect::<Vec<_>>()
    });
    let queue: Vec<String> = queue.flatten().collect();
    let entries = State::change(checkout, |state| state.entries.clone());
    let find = |wanted: &String| entries.iter().find(|entry| intent(&entry.branch) == *wanted).cloned();
    Ok(queue.iter().filter_map(find).collect())
}

/// # Errors
/// When the store cannot be read.
pub(super) async fn place(
    context: &Context,
    checkout: &Checkout,
    target: &Target,
    branch: &str,
) -> Result<Place, CliError> {
    let queue = order(context, checkout, &target.branch).await?;
    let ahead = queue.iter().take_while(|entry| entry.branch != branch).map(|entry| entry.branch.clone()).collect();
    let running = State::change(checkout, |state| state.running.clone());
    let running = running.map(|running| (running.branch, running.since.elapsed().unwrap_or_default().as_secs()));
    Ok(Place { ahead, running })
}

/// A branch that lands, or that cannot.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Landing {
    branch: String,
    agent: Option<String>,
    state: Phase,
    /// For how many seconds the check has run on a state with this branch.
    checked_for: Option<u64>,
}

impl Landing {
    fn new(entry: Entry, checked_for: Option<u64>) -> Self {
        Self { branch: entry.branch, agent: entry.agent, state: entry.phase, checked_for }
    }

    /// Describes it in some words.
    pub(crate) fn words(&self) -> String {
        let state = match (self.state, self.checked_for) {
            (Phase::CheckFailed, _) => "the check failed".to_owned(),
            (Phase::Conflict, _) => "a conflict".to_owned(),
            (_, Some(seconds)) => format!("checked for {}", crate::clock::duration::short(seconds * 1_000)),
            _ => "waits".to_owned(),
        };
        let agent = self.agent.as_ref().map(|agent| format!("{agent}, ")).unwrap_or_default();
        format!("{} ({agent}{state})", line(&self.branch))
    }
}

/// Returns the branches in the queues that some agents are in, the first one first. Then come those that cannot land, until their
/// agents have read why.
///
/// # Errors
/// When the store cannot be read.
pub(crate) async fn landings(context: &Context, agents: &[Agent]) -> Result<Vec<Landing>, CliError> {
    let prefix = lock("");
    let held = agents.iter().flat_map(|agent| agent.locks.iter().map(ToString::to_string));
    let targets: BTreeSet<String> = held.filter_map(|path| path.strip_prefix(&prefix).map(str::to_owned)).collect();
    // Most repositories have none, and git need not be asked then.
    let is_used = !targets.is_empty() || context.settings().state_dir.join(DIRECTORY).exists();
    let Some(checkout) = is_used.then(|| Checkout::around(&context.settings().cwd).ok()).flatten() else {
        return Ok(Vec::new());
    };
    let (running, entries) = State::change(&checkout, |state| (state.running.clone(), state.entries.clone()));
    let mut landings = Vec::new();
    for target in targets {
        let queue = order(context, &checkout, &target).await?;
        let checked = running.as_ref().and_then(|running| {
            let last = queue.iter().position(|entry| entry.branch == running.branch)?;
            Some((last, running.since.elapsed().unwrap_or_default().as_secs()))
        });
        let seconds = |place| checked.filter(|(last, _)| place <= *last).map(|(_, seconds)| seconds);
        landings.extend(queue.into_iter().enumerate().map(|(place, entry)| Landing::new(entry, seconds(place))));
    }
    let unread = entries.into_iter().filter(|entry| matches!(entry.phase, Phase::CheckFailed | Phase::Conflict));
    landings.extend(unread.map(|entry| Landing::new(entry, None)));
    Ok(landings)
}

/// Returns the branch that an agent lands, or that cannot land.
pub(crate) fn own(context: &Context, agent: &str) -> Option<Landing> {
    if !context.settings().state_dir.join(DIRECTORY).exists() {
        return None;
    }
    let checkout = Checkout::around(&context.settings().cwd).ok()?;
    let entries = State::change(&checkout, |state| state.entries.clone());
    let own = entries.into_iter().find(|entry| entry.agent.as_deref() == Some(agent) && entry.phase != Phase::Over);
    own.filter(|entry| entry.phase != Phase::Cancelled).map(|entry| Landing::new(entry, None))
}
