//! Detects deadlocks: a request that waits, directly or through others, for itself.
//!
//! The search follows "waits for" edges between lanes. A lane has an edge to every holder, and every older waiter, that
//! conflicts with one of its waits. It also waits for whatever the owners below it wait for, because a command only
//! finishes after the commands that it runs. An edge to the requester's lane, or to an owner above it, closes the
//! cycle.
//!
//! A lane's guards are async tasks in one process that take turns, so they don't wait for their own lane.
//!
//! Edges to holders are followed first, because there are few of them and they close most cycles. The search follows at
//! most [`limits::LOCK_EDGES`] edges.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::error::{Policy, Waits};
use crate::ids::Ticket;
use crate::limits;
use crate::lock::{LockMode, LockPath, ONLOOKING};
use crate::machine::lock::blockers::{Above, Blocker, blocker};
use crate::machine::lock::overlap::{Walk, holders, waiters};
use crate::machine::step::{Ruled, Step};
use crate::owner::{lane_of, lineage};
use crate::record::LockTicketRecord;
use crate::table::index;
use crate::time::NEVER;

/// How many of an owner's locks are checked for waiters before the search.
const HELD: usize = limits::WORK_PER_STEP;
/// How many of an owner's other waits are checked in the same way. If it has more, a cycle is only found once one of
/// them gets its lock.
const WAITING: usize = 8;

/// A lane that the search has reached.
struct Node {
    lane: String,
    agent: String,
    name: String,
    /// The lane that waits for this one, the path that it's waiting for, and why.
    reached: Option<(usize, LockPath, Option<String>)>,
}

struct Search<'a> {
    asked: &'a LockTicketRecord,
    nodes: Vec<Node>,
    known: BTreeSet<String>,
    /// The paths for which all holders that conflict with a mode are known, or all conflicting waiters up to a number.
    done: BTreeMap<(LockPath, LockMode, Edges), u64>,
    left: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Edges {
    ToHolders,
    ToWaiters,
}

/// Searches for a cycle that this wait would close. The result starts with the requester.
///
/// # Errors
/// `too_complex` if there's more to examine than one step allows.
pub(super) fn find_cycle(step: &mut Step<'_>, ticket: &Ticket, asked: &LockTicketRecord) -> Ruled<Option<Vec<Waits>>> {
    // A cycle has to lead back to the requester. Most requesters hold nothing that others want, so skip the search.
    if !is_waited_for(step, ticket, asked)? {
        return Ok(None);
    }
    let first = Node {
        lane: lane_of(&asked.owner).to_owned(),
        agent: asked.agent.clone(),
        name: asked.name.clone(),
        reached: None,
    };
    let (known, done) = (BTreeSet::new(), BTreeMap::new());
    let mut search = Search {
        asked,
        nodes: vec![first],
        known,
        done,
        left: limits::LOCK_EDGES,
    };
    // Take the newest waiter first, so that the older ones it finds don't have to be looked up again.
    let (mut to_holders, mut to_waiters) = (VecDeque::from([0]), Vec::new());
    loop {
        let reached = search.nodes.len();
        let cycle = if let Some(at) = to_holders.pop_front() {
            to_waiters.push(at);
            search.follow(step, at, Edges::ToHolders)?
        } else if let Some(at) = to_waiters.pop() {
            search.follow(step, at, Edges::ToWaiters)?
        } else {
            return Ok(None);
        };
        if cycle.is_some() {
            return Ok(cycle);
        }
        to_holders.extend(reached..search.nodes.len());
    }
}

/// Returns whether anyone is waiting for something that the requester, or an owner above it, holds or is waiting for.
/// Returns `true` if they hold too much to tell.
fn is_waited_for(step: &mut Step<'_>, ticket: &Ticket, asked: &LockTicketRecord) -> Ruled<bool> {
    let mut paths = BTreeSet::new();
    // The owners above only finish after the requester, so anything that waits for them also waits for it. Their other
    // lanes don't count, or every task of a busy session would search the whole queue.
    for owner in lineage(lane_of(&asked.owner)) {
        let held = step.scan(&index::guards("held", owner), HELD)?;
        if held.len() == HELD {
            return Ok(true);
        }
        for entry in &held {
            paths.insert(LockPath::parse(entry.parts()[2])?);
        }
        // Scan two extra: one for the ticket itself, and one to detect that there are too many.
        let mut waits = step.scan(&index::guards("waits", owner), WAITING + 2)?;
        waits.retain(|entry| entry.key() != ticket.as_str());
        if waits.len() <= WAITING {
            for entry in &waits {
                paths.extend(
                    step.get::<LockTicketRecord>(entry.key())?
                        .map(|w| w.paths)
                        .unwrap_or_default(),
                );
            }
        }
    }
    for path in paths {
        let mut walk = Walk::new(step, &["path"], &[path], &[ONLOOKING, "w", "ws"], NEVER);
        while let Some(met) = walk.next(step)? {
            let waiter = step.get::<LockTicketRecord>(&met.key)?;
            if waiter.is_some_and(|waiter| !asked.owner.starts_with(lane_of(&waiter.owner))) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

impl Search<'_> {
    /// Follows a lane's edges to holders or to older waiters. Returns the cycle if an edge closes one.
    fn follow(&mut self, step: &mut Step<'_>, at: usize, edges: Edges) -> Ruled<Option<Vec<Waits>>> {
        for waiter in self.waits(step, at)? {
            let mut above = Above::new(&waiter.owner);
            for path in waiter
                .paths
                .iter()
                .filter(|path| !self.is_done(&waiter, path, edges))
                .collect::<Vec<_>>()
            {
                let kinds = match edges {
                    Edges::ToHolders => holders(waiter.mode),
                    Edges::ToWaiters => waiters(waiter.mode),
                };
                let mut walk = Walk::new(step, &["path"], std::slice::from_ref(path), kinds, waiter.seq);
                let mut passed_over = false;
                while let Some(met) = walk.next(step)? {
                    self.spend()?;
                    let (owner, agent, name) = match blocker(step, &waiter, &met, &mut above)? {
                        Some(Blocker::Holder(_, lock)) => (lock.owner, lock.agent, lock.name),
                        Some(Blocker::Waiter(_, other)) => (other.owner, other.agent, other.name),
                        // It may block another waiter on this path.
                        None => {
                            passed_over = true;
                            continue;
                        }
                    };
                    let lane = lane_of(&owner);
                    if self.asked.owner.starts_with(lane) {
                        // Waiting for a guard in the same lane isn't a cycle, because guards are async tasks in one
                        // process that take turns.
                        if at == 0 {
                            passed_over = true;
                            continue;
                        }
                        return Ok(Some(self.cycle_to(at, path, &waiter)));
                    }
                    // Otherwise, the search would loop through a cycle that doesn't include the requester until it hit
                    // the limit.
                    if self.known.insert(lane.to_owned()) {
                        let reached = Some((at, path.clone(), waiter.intent.clone()));
                        self.nodes.push(Node {
                            lane: lane.to_owned(),
                            agent,
                            name,
                            reached,
                        });
                    }
                }
                // A lock that the walk didn't reach might close a cycle.
                if walk.cut {
                    return Err(Policy::TooComplex.into());
                }
                if !passed_over {
                    let up_to = self.done.entry((path.clone(), waiter.mode, edges)).or_default();
                    *up_to = waiter.seq.max(*up_to);
                }
            }
        }
        Ok(None)
    }

    /// Returns whether an earlier waiter on this path has already led to all of its blockers.
    fn is_done(&self, waiter: &LockTicketRecord, path: &LockPath, edges: Edges) -> bool {
        // What blocks a shared request blocks an exclusive one too.
        [LockMode::Exclusive, waiter.mode].into_iter().any(|mode| {
            let up_to = self.done.get(&(path.clone(), mode, edges));
            up_to.is_some_and(|up_to| edges == Edges::ToHolders || waiter.seq <= *up_to)
        })
    }

    /// Lists what a lane and the owners below it are waiting for. An ended session isn't waiting for anything.
    fn waits(&mut self, step: &mut Step<'_>, at: usize) -> Ruled<Vec<LockTicketRecord>> {
        if at == 0 {
            return Ok(vec![self.asked.clone()]);
        }
        let mut waits = Vec::new();
        for entry in step.scan(&index::below("waits", &self.nodes[at].lane), self.left)? {
            self.spend()?;
            let Some(waiter) = step.get::<LockTicketRecord>(entry.key())? else {
                continue;
            };
            if step.live_session(&waiter.session)?.is_some() {
                waits.push(waiter);
            }
        }
        Ok(waits)
    }

    fn spend(&mut self) -> Ruled<()> {
        self.left = self.left.checked_sub(1).ok_or(Policy::TooComplex)?;
        Ok(())
    }

    /// Follows the edges back from a lane that waits for the requester.
    fn cycle_to(&self, at: usize, path: &LockPath, waiter: &LockTicketRecord) -> Vec<Waits> {
        let mut cycle = Vec::new();
        let mut edge = Some((at, path.clone(), waiter.intent.clone()));
        while let Some((at, path, intent)) = edge {
            let Node {
                agent, name, reached, ..
            } = &self.nodes[at];
            cycle.push(Waits {
                agent: agent.clone(),
                name: name.clone(),
                path: path.to_string(),
                intent,
            });
            edge = reached.clone();
        }
        cycle.reverse();
        cycle
    }
}
