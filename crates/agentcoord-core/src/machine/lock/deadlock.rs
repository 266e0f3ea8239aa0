//! Detects deadlocks: a request that waits, directly or through others, for itself.
//!
//! The search follows "waits for" edges between lanes. A lane has an edge to every holder, and every older waiter, that
//! conflicts with one of its waits. It also waits for whatever the owners below it wait for, because a command only
//! finishes after the commands that it runs. An edge to the requester's lane, or to an owner above it, closes the
//! cycle.
//!
//! A lane's guards are async tasks in one process that take turns, so they don't wait for their own lane.
//!
//! Only a cycle of holders is a deadlock. One that includes an edge to a waiter is an accident of the queue's order, and
//! ends when the request behind that waiter moves to the front. Edges to holders are followed first, so a deadlock is
//! never mistaken for such a cycle. The search follows at most [`limits::LOCK_EDGES`] edges.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::error::{Policy, Waits};
use crate::ids::Ticket;
use crate::limits;
use crate::lock::{LockMode, LockPath, WATCHER_KIND};
use crate::machine::lock::blockers::{Blocker, Lineage, resolve_blocker};
use crate::machine::lock::overlap::{OverlapScan, holder_kinds, waiter_kinds};
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::owner::{ancestors_and_self, strip_guards};
use crate::record::LockTicketRecord;
use crate::table::{Keyed, index};
use crate::time::NEVER;

/// How many of an owner's locks are checked for waiters before the search.
const MAX_LOCKS_CHECKED: usize = limits::WORK_PER_STEP;
/// How many of an owner's other waits are checked in the same way. If it has more, a cycle is only found once one of
/// them gets its lock.
const MAX_WAITS_CHECKED: usize = 8;

/// The index of the requester's node, where the search starts.
const REQUESTER: usize = 0;

/// A request that waits for itself.
pub(super) enum Cycle {
    /// Each of these lanes waits for a lock that the next one holds. The first is the requester's.
    Deadlock(Vec<Waits>),
    /// The request with this ticket is only part of the cycle because it's queued behind another.
    QueueOrder(String),
}

/// A lane that the search has reached.
struct Node {
    lane: String,
    agent: String,
    name: String,
    /// The edge that led here, or `None` for the requester.
    incoming: Option<Edge>,
}

/// A "waits for" edge, as seen from the lane that it leads to.
#[derive(Clone)]
struct Edge {
    /// The index of the waiting lane's node.
    from: usize,
    path: LockPath,
    intent: Option<String>,
    /// The waiting request's ticket, if the edge leads to an older waiter rather than to a holder.
    queued: Option<String>,
}

/// A search for a cycle that leads back to `request`.
struct Search<'a> {
    ticket: &'a Ticket,
    request: &'a LockTicketRecord,
    nodes: Vec<Node>,
    /// The lanes that have been added to `nodes`.
    visited: BTreeSet<String>,
    /// The paths whose edges have all been followed, so that other waiters on the same path can skip them.
    ///
    /// The value is the place in the queue of the newest waiter for which that was done. It only matters for edges to
    /// waiters: every waiter is blocked by the same holders, but a newer one has more waiters ahead of it.
    explored: BTreeMap<(LockPath, LockMode, EdgeKind), u64>,
    /// How many more edges the search may follow before it gives up.
    edges_left: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum EdgeKind {
    ToHolders,
    ToWaiters,
}

/// Searches for a cycle that this wait would close.
///
/// # Errors
/// `too_complex` if there's more to examine than one transaction allows.
pub(super) fn find_cycle(
    txn: &mut Transaction<'_>,
    ticket: &Ticket,
    request: &LockTicketRecord,
) -> TransactionResult<Option<Cycle>> {
    // A cycle has to lead back to the requester. Most requesters hold nothing that others want, so skip the search.
    if !is_waited_for(txn, ticket, request)? {
        return Ok(None);
    }

    let requester = Node {
        lane: strip_guards(&request.owner).to_owned(),
        agent: request.agent.clone(),
        name: request.name.clone(),
        incoming: None,
    };
    let mut search = Search {
        ticket,
        request,
        nodes: vec![requester],
        visited: BTreeSet::new(),
        explored: BTreeMap::new(),
        edges_left: limits::LOCK_EDGES,
    };

    // Each node is expanded twice. First it waits in `to_holders`, to have its edges to holders followed. It then moves
    // to `to_waiters`, which is only worked on while no edges to holders are left. That list is a stack: taking the
    // newest waiter first means that the older ones it finds don't have to be looked up again.
    let mut to_holders = VecDeque::from([REQUESTER]);
    let mut to_waiters = Vec::new();
    loop {
        let first_new_node = search.nodes.len();
        let cycle = if let Some(node_index) = to_holders.pop_front() {
            to_waiters.push(node_index);
            search.follow_edges(txn, node_index, EdgeKind::ToHolders)?
        } else if let Some(node_index) = to_waiters.pop() {
            search.follow_edges(txn, node_index, EdgeKind::ToWaiters)?
        } else {
            return Ok(None);
        };

        if cycle.is_some() {
            return Ok(cycle);
        }
        to_holders.extend(first_new_node..search.nodes.len());
    }
}

/// Returns whether anyone is waiting for something that the requester, or an owner above it, holds or is waiting for.
/// Returns `true` if they hold too much to tell.
fn is_waited_for(txn: &mut Transaction<'_>, ticket: &Ticket, request: &LockTicketRecord) -> TransactionResult<bool> {
    let mut paths = BTreeSet::new();
    // The owners above only finish after the requester, so anything that waits for them also waits for it. Their other
    // lanes don't count, or every task of a busy session would search the whole queue.
    for owner in ancestors_and_self(strip_guards(&request.owner)) {
        let held = txn.scan(&index::owner_and_guards("held", owner), MAX_LOCKS_CHECKED)?;
        if held.len() == MAX_LOCKS_CHECKED {
            return Ok(true);
        }
        for entry in &held {
            // The entry starts with the index's name, the owner and the path.
            let path = entry.parts()[2];
            paths.insert(LockPath::parse(path)?);
        }

        // Scan two extra: one for the ticket itself, and one to detect that there are too many.
        let mut waits = txn.scan(&index::owner_and_guards("waits", owner), MAX_WAITS_CHECKED + 2)?;
        waits.retain(|entry| entry.key() != ticket.as_str());
        if waits.len() <= MAX_WAITS_CHECKED {
            for entry in &waits {
                if let Some(waiter) = txn.get::<LockTicketRecord>(entry.key())? {
                    paths.extend(waiter.paths);
                }
            }
        }
    }

    for path in paths {
        if has_waiter_in_other_lane(txn, path, &request.owner)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether anyone outside an owner's lane, and the lanes above it, is waiting for an overlapping path.
fn has_waiter_in_other_lane(txn: &mut Transaction<'_>, path: LockPath, owner: &str) -> TransactionResult<bool> {
    let mut scan = OverlapScan::new(txn, &["path"], &[path], &[WATCHER_KIND, "w", "ws"], NEVER);
    while let Some(overlap) = scan.next(txn)? {
        let waiter = txn.get::<LockTicketRecord>(&overlap.key)?;
        if waiter.is_some_and(|waiter| !owner.starts_with(strip_guards(&waiter.owner))) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Search<'_> {
    /// Follows a lane's edges to holders or to older waiters. Returns the cycle if an edge closes one.
    fn follow_edges(
        &mut self,
        txn: &mut Transaction<'_>,
        node_index: usize,
        kind: EdgeKind,
    ) -> TransactionResult<Option<Cycle>> {
        for waiter in self.list_waits(txn, node_index)? {
            let mut owners = Lineage::new(&waiter.owner);
            let is_unexplored = |path: &&LockPath| !self.is_explored(&waiter, path, kind);
            let paths: Vec<&LockPath> = waiter.paths.iter().filter(is_unexplored).collect();

            for path in paths {
                if let Some(closing_edge) = self.follow_path(txn, node_index, &waiter, path, kind, &mut owners)? {
                    return Ok(Some(self.build_cycle(closing_edge)));
                }
            }
        }
        Ok(None)
    }

    /// Follows the edges from one of a waiter's paths. Returns the edge that closes a cycle, if there is one.
    fn follow_path(
        &mut self,
        txn: &mut Transaction<'_>,
        node_index: usize,
        waiter: &Keyed<LockTicketRecord>,
        path: &LockPath,
        kind: EdgeKind,
        owners: &mut Lineage<'_>,
    ) -> TransactionResult<Option<Edge>> {
        let edge = || Edge {
            from: node_index,
            path: path.clone(),
            intent: waiter.intent.clone(),
            queued: (kind == EdgeKind::ToWaiters).then(|| waiter.key.clone()),
        };
        let entry_kinds = match kind {
            EdgeKind::ToHolders => holder_kinds(waiter.mode),
            EdgeKind::ToWaiters => waiter_kinds(waiter.mode),
        };

        let mut scan = OverlapScan::new(txn, &["path"], std::slice::from_ref(path), entry_kinds, waiter.seq);
        let mut skipped_any = false;
        while let Some(overlap) = scan.next(txn)? {
            self.spend_budget()?;
            let (owner, agent, name) = match resolve_blocker(txn, waiter, &overlap, owners)? {
                Some(Blocker::Holder(_, lock)) => (lock.owner, lock.agent, lock.name),
                Some(Blocker::Waiter(_, other)) => (other.owner, other.agent, other.name),
                // This entry doesn't block this waiter, but it may block another, so the path can't count as explored.
                None => {
                    skipped_any = true;
                    continue;
                }
            };

            let lane = strip_guards(&owner);
            let leads_to_requester = self.request.owner.starts_with(lane);
            if leads_to_requester {
                // Waiting for a guard in the same lane isn't a cycle, because guards are async tasks in one process
                // that take turns.
                if node_index == REQUESTER {
                    skipped_any = true;
                    continue;
                }
                return Ok(Some(edge()));
            }

            // Visit each lane once, or a cycle that doesn't include the requester would use up the budget.
            if self.visited.insert(lane.to_owned()) {
                self.nodes.push(Node {
                    lane: lane.to_owned(),
                    agent,
                    name,
                    incoming: Some(edge()),
                });
            }
        }

        // A lock that the scan didn't reach might close a cycle.
        if scan.is_truncated {
            return Err(Policy::TooComplex.into());
        }
        if !skipped_any {
            let up_to = self.explored.entry((path.clone(), waiter.mode, kind)).or_default();
            *up_to = waiter.seq.max(*up_to);
        }
        Ok(None)
    }

    /// Returns whether an earlier waiter on this path has already led to all of its blockers.
    fn is_explored(&self, waiter: &LockTicketRecord, path: &LockPath, kind: EdgeKind) -> bool {
        // What blocks a shared request blocks an exclusive one too.
        [LockMode::Exclusive, waiter.mode].into_iter().any(|mode| {
            let up_to = self.explored.get(&(path.clone(), mode, kind));
            up_to.is_some_and(|up_to| kind == EdgeKind::ToHolders || waiter.seq <= *up_to)
        })
    }

    /// Lists what a lane and the owners below it are waiting for. An ended session isn't waiting for anything.
    fn list_waits(
        &mut self,
        txn: &mut Transaction<'_>,
        node_index: usize,
    ) -> TransactionResult<Vec<Keyed<LockTicketRecord>>> {
        if node_index == REQUESTER {
            let key = self.ticket.as_str().to_owned();
            let record = self.request.clone();
            return Ok(vec![Keyed { key, record }]);
        }

        let mut waits = Vec::new();
        for entry in txn.scan(
            &index::owner_and_descendants("waits", &self.nodes[node_index].lane),
            self.edges_left,
        )? {
            self.spend_budget()?;
            let key = entry.key().to_owned();
            let Some(record) = txn.get::<LockTicketRecord>(&key)? else {
                continue;
            };
            if txn.live_session(&record.session)?.is_some() {
                waits.push(Keyed { key, record });
            }
        }
        Ok(waits)
    }

    fn spend_budget(&mut self) -> TransactionResult<()> {
        self.edges_left = self.edges_left.checked_sub(1).ok_or(Policy::TooComplex)?;
        Ok(())
    }

    /// Follows the edges back from a lane that waits for the requester.
    fn build_cycle(&self, closing_edge: Edge) -> Cycle {
        let mut cycle = Vec::new();
        let mut first_queued = None;
        let mut next_edge = Some(closing_edge);
        while let Some(edge) = next_edge {
            let node = &self.nodes[edge.from];
            cycle.push(Waits {
                agent: node.agent.clone(),
                name: node.name.clone(),
                path: edge.path.to_string(),
                intent: edge.intent,
            });
            // The walk goes backwards, so this ends up as the queued request that's closest to the requester.
            if edge.queued.is_some() {
                first_queued = edge.queued;
            }
            next_edge = node.incoming.clone();
        }

        cycle.reverse();
        match first_queued {
            Some(ticket) => Cycle::QueueOrder(ticket),
            None => Cycle::Deadlock(cycle),
        }
    }
}
