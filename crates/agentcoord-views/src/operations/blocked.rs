//! Finds the agents that are blocked: they were refused a file, the lock is still in the way, and they haven't moved on.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::backend::Store;
use agentcoord::core::agent::{Agent, AgentState, SessionKind};
use agentcoord::core::boxed;
use agentcoord::core::ids::Csn;
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord::core::op::Actor;
use agentcoord::core::principal::Principal;
use agentcoord::core::record::{Event, LockRecord, SessionRecord, TaskRecord};
use agentcoord::monitoring::attention::Need;
use agentcoord::monitoring::outcome::{self, Outcome, Record, Refusal};
use agentcoord_history::is_internal_lock;
use agentcoord_history::records::written_records;
use serde::Serialize;

use super::runs::Reviews;
use crate::error::CliError;
use crate::output::Stamp;
use crate::output::needs::NeedView;
use crate::output::text::brief;

/// How many events are searched for work that an agent has both started and finished since it was refused. That leaves
/// no trace in the current state. The limit keeps a live view cheap in a busy workspace.
const RECENT_EVENTS: usize = 500;

/// What an agent is blocked on.
#[derive(Clone, Debug, Serialize)]
pub struct Block {
    /// The name of the agent that holds the lock.
    pub by: String,
    pub paths: Vec<String>,
    /// When it was last refused.
    refused_at: Stamp,
    /// Whether it has joined the queue for a lock, and so already counts as waiting.
    #[serde(skip)]
    pub is_queued: bool,
}

impl Block {
    /// Describes the block, as in `blocked on auth.py by raven`.
    pub fn describe(&self) -> String {
        format!("blocked on {} by {}", brief(&self.paths), self.by)
    }

    /// Whether the agent was refused because of this holder's lock on a path, and isn't waiting in line.
    pub(crate) fn is_refusal_by(&self, holder: &str, held: &LockPath) -> bool {
        let overlaps = |path: &String| LockPath::parse(path).is_ok_and(|path| path.overlaps(held));
        !self.is_queued && self.by == holder && self.paths.iter().any(overlaps)
    }
}

/// Blocks, by the name of the blocked agent.
pub type Blocks = BTreeMap<String, Block>;

/// Finds the blocked agents in a list of all live ones. This reads nothing unless one of them could be blocking another.
pub async fn find_blocks(store: &Store, agents: &[Agent]) -> Result<Blocks, CliError> {
    let holder_count = agents.iter().filter(|agent| !agent.locks.is_empty()).count();
    let could_be_blocked = |agent: &&Agent| {
        let other_holders = if agent.locks.is_empty() {
            holder_count
        } else {
            holder_count - 1
        };
        agent.state != AgentState::Gone && other_holders > 0
    };

    let names: Vec<&str> = agents
        .iter()
        .filter(could_be_blocked)
        .map(|agent| agent.name.as_str())
        .collect();
    read_blocks(store, &names).await
}

/// Finds out whether one agent is blocked.
pub async fn find_block(store: &Store, name: &str) -> Result<Option<Block>, CliError> {
    Ok(read_blocks(store, &[name]).await?.remove(name))
}

/// Describes what needs a person. An item about an agent also says who it's blocking, and what it's blocked on.
pub(crate) fn view_needs(needs: &[Need], blocks: &Blocks, reviews: &Reviews) -> Vec<NeedView> {
    let view = |need: &Need| {
        let blocked = blocks.iter().filter(|(_, block)| block.by == need.id);
        let blocked_agents = blocked.map(|(name, _)| name.clone()).collect();

        NeedView::with_blocks(need, blocked_agents, blocks.get(&need.id).map(Block::describe))
            .with_review(reviews.get(&need.id))
    };
    needs.iter().map(view).collect()
}

/// Finds out which of the named agents are blocked. Each read is skipped if the earlier ones have ruled everyone out.
#[boxed]
async fn read_blocks(store: &Store, names: &[&str]) -> Result<Blocks, CliError> {
    let mut blocks = Blocks::new();
    if names.is_empty() {
        return Ok(blocks);
    }

    let principals: Vec<String> = names.iter().map(|name| Principal::Agent(name).to_string()).collect();
    let refusals = outcome::latest_refusals(store, &principals).await?;
    if refusals.iter().flatten().all(|(refusal, _)| refusal.lock.is_none()) {
        return Ok(blocks);
    }

    let (locked_paths, state) = tokio::try_join!(biased; store.locks().list(), store.state())?;
    let waiters = locked_paths.iter().flat_map(|(_, path)| &path.waiters);
    let queued: BTreeSet<String> = waiters.map(|waiter| waiter.name.clone()).collect();
    let holders = locked_paths.into_iter().flat_map(|(_, path)| path.holders);
    let locks: BTreeMap<_, Lock> = holders.map(|lock| (lock.number, lock)).collect();

    for (name, latest) in names.iter().zip(refusals) {
        let Some((refusal, logged_at)) = latest else { continue };
        // The agent is only blocked while the very lock that it ran into is still held.
        let Some(lock) = refusal.lock.and_then(|number| locks.get(&number)) else {
            continue;
        };

        let refused_at = state.clock.wall_at(logged_at);
        // An agent that has taken another lock since then is working on something else.
        let has_newer_lock = locks
            .values()
            .any(|lock| is_work_of(lock, name) && lock.since > refused_at);
        let paths = paths_still_locked(&refusal, lock);

        if !has_newer_lock && !paths.is_empty() {
            let block = Block {
                by: refusal.holder,
                paths,
                refused_at: Stamp(refused_at),
                is_queued: queued.contains(*name),
            };
            blocks.insert((*name).to_owned(), block);
        }
    }

    if !blocks.is_empty() {
        let start = Csn(state.csn.0.saturating_sub(RECENT_EVENTS as u64));
        let events = store.events(start, RECENT_EVENTS).await?;
        blocks.retain(|name, _| !has_moved_on(name, &events));
    }
    Ok(blocks)
}

fn paths_still_locked(refusal: &Refusal, lock: &Lock) -> Vec<String> {
    let is_locked =
        |path: &&String| LockPath::parse(path).is_ok_and(|path| lock.paths.iter().any(|held| held.overlaps(&path)));
    refusal.paths.iter().filter(is_locked).cloned().collect()
}

/// Whether a lock is one that the agent called `name` took for its work.
fn is_work_of(lock: &LockRecord, name: &str) -> bool {
    lock.name == name && !lock.paths.iter().all(|path| is_internal_lock(path.as_str()))
}

/// Whether, since its last refusal, the agent has taken a lock, claimed or finished a task, or left.
fn has_moved_on(name: &str, events: &[Event]) -> bool {
    let is_own_refusal = |event: &Event| {
        Record::from_event(event).is_some_and(|record| {
            matches!(record.outcome, Outcome::Refused(_)) && Principal::parse_agent(&record.who) == Some(name)
        })
    };
    let mut since_refusal = events.iter().rev().take_while(|event| !is_own_refusal(event));

    since_refusal.any(|event| takes_lock(name, event) || claims_or_finishes_task(name, event) || leaves(name, event))
}

fn takes_lock(name: &str, event: &Event) -> bool {
    written_records::<LockRecord>(event).any(|lock| {
        let is_new = lock.since == event.at;
        // A hook asks for the lock before every edit, even if the agent already has it.
        let is_requested_again =
            event.verb == "lock/acquire" && matches!(&event.actor, Actor::Session(id) if *id == lock.session);

        is_work_of(&lock, name) && (is_new || is_requested_again)
    })
}

fn claims_or_finishes_task(name: &str, event: &Event) -> bool {
    let now = Some(event.at);
    written_records::<TaskRecord>(event)
        .filter(|task| task.name.as_deref() == Some(name))
        .any(|task| task.claimed_at == now || task.completed_at == now)
}

fn leaves(name: &str, event: &Event) -> bool {
    written_records::<SessionRecord>(event)
        .filter(|session| session.name == name && session.kind == SessionKind::Shell)
        .any(|session| session.ended_at.is_some())
}
