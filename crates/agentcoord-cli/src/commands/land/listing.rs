//! What `status` and `me` show of the merge queue.

use std::time::Duration;

use agentcoord::core::agent::Agent;
use agentcoord::duration;
use agentcoord::escape::escape_line;
use agentcoord::settings::keys::LAND_ONTO;
use agentcoord_git::Checkout;
use agentcoord_land::{Entry, Outcome, Queue};
use serde::Serialize;

use super::view::format_estimate;
use crate::context::Context;
use crate::error::CliError;

/// If a branch's worktree is gone, nobody will come to read why it didn't land, so it's only shown for this long.
const MAX_ORPHAN_AGE: Duration = Duration::from_secs(24 * 3_600);

/// A branch that's in the queue, or that couldn't land and whose agent hasn't seen why.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Landing {
    branch: String,
    agent: Option<String>,
    state: State,
    /// How many seconds the check that includes this branch has been running.
    checked_for: Option<u64>,
    /// Roughly how much longer it will take to land.
    estimated_seconds: Option<u64>,
    /// Whether its worker was killed, which leaves it waiting for another `land`.
    interrupted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Waits,
    CheckFailed,
    Conflict,
    Error,
}

impl Landing {
    fn new(queue: &Queue, entry: Entry) -> Result<Option<Self>, CliError> {
        let state = match &entry.outcome {
            _ if entry.is_reported => return Ok(None),
            None => State::Waits,
            Some(Outcome::CheckFailed(_)) => State::CheckFailed,
            Some(Outcome::Conflict(_)) => State::Conflict,
            Some(Outcome::Error(_) | Outcome::Rewritten) => State::Error,
            Some(Outcome::Landed { .. } | Outcome::NothingToLand | Outcome::Cancelled) => return Ok(None),
        };
        let is_active = queue.is_active(&entry);
        let is_old = entry.queued_at.elapsed().is_ok_and(|age| age > MAX_ORPHAN_AGE);
        if !is_active && is_old && !entry.root.exists() {
            return Ok(None);
        }

        let position = queue.position(&entry)?;
        let checking = position
            .checking
            .filter(|(branches, _)| branches.contains(&entry.branch));
        Ok(Some(Self {
            checked_for: checking.map(|(_, elapsed)| elapsed.as_secs()),
            estimated_seconds: position.estimated_wait.map(|wait| wait.as_secs()),
            interrupted: state == State::Waits && !is_active,
            branch: entry.branch,
            agent: entry.agent,
            state,
        }))
    }

    /// Describes it in a few words.
    pub(crate) fn words(&self) -> String {
        let state = match (self.state, self.checked_for) {
            (State::CheckFailed, _) => "the check failed".to_owned(),
            (State::Conflict, _) => "conflict".to_owned(),
            (State::Error, _) => "didn't land".to_owned(),
            (State::Waits, _) if self.interrupted => "interrupted".to_owned(),
            (State::Waits, Some(seconds)) => format!("checking for {}", duration::format_short(seconds * 1_000)),
            (State::Waits, None) => "waiting".to_owned(),
        };
        let agent = self
            .agent
            .as_ref()
            .map(|agent| format!("{agent}, "))
            .unwrap_or_default();
        let estimate = self
            .estimated_seconds
            .map(|seconds| format!(", about {} left", format_estimate(seconds)))
            .unwrap_or_default();
        format!("{} ({agent}{state}{estimate})", escape_line(&self.branch))
    }
}

/// Lists the branches in the queue in order, followed by those that couldn't land.
pub(crate) fn landings(context: &Context, agents: &[Agent]) -> Vec<Landing> {
    let is_locked = agents
        .iter()
        .flat_map(|agent| &agent.locks)
        .any(|path| path.as_str().starts_with("@land/"));
    let mut landings = if is_locked || has_been_used(context) {
        read(context)
    } else {
        Vec::new()
    };
    landings.sort_by_key(|landing| landing.state != State::Waits || landing.interrupted);
    landings
}

/// Returns the first of an agent's branches that's in the queue or couldn't land.
pub(crate) fn find_agents_landing(context: &Context, agent: &str) -> Option<Landing> {
    let landings = if has_been_used(context) {
        read(context)
    } else {
        Vec::new()
    };
    landings
        .into_iter()
        .find(|landing| landing.agent.as_deref() == Some(agent))
}

/// Most repositories have no merge queue, in which case there's no need to run git.
fn has_been_used(context: &Context) -> bool {
    context.settings().state_dir.join("land").exists()
}

/// A problem with the queue is only a note, because the rest of the status is still useful.
fn read(context: &Context) -> Vec<Landing> {
    let Ok(checkout) = Checkout::discover(&context.settings().cwd) else {
        return Vec::new();
    };

    let read = || -> Result<Vec<Landing>, CliError> {
        let queue = Queue::open(&checkout, context.settings().value(LAND_ONTO))?;
        queue
            .entries()?
            .into_iter()
            .filter_map(|entry| Landing::new(&queue, entry).transpose())
            .collect()
    };
    read().unwrap_or_else(|error| {
        context.note(&format!("could not read the merge queue: {}", error.message));
        Vec::new()
    })
}
