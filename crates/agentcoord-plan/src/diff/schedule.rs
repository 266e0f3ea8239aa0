//! Decides what happens to each item's task, so that an import never lets a task start ahead of what it waits for.
//!
//! A task's dependencies are fixed when it's created. Where they can't express what the plan says, a new task is left
//! for a later import, and an existing one is suspended rather than released.
//!
//! Items and tasks are identified by the index of their [`Slot`]. A *group* is an item that only stands for others,
//! such as a phase. A *bridge* is a task that takes on some of another task's dependencies when those exceed the limit.

use std::collections::{BTreeSet, btree_set};
use std::{iter, mem};

use agentcoord::core::limits;

use super::graph::ImportGraph;
use super::queue::Slot;
use crate::item::{Item, ItemState};
use crate::progress::Progress;

/// What happens to an item's task. Where a variant has an index, it's an item that the task should wait for, but can't.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// The task, or the lack of one, stays as it is.
    Keep,
    Create,
    /// No task is created for now.
    Postpone(usize),
    /// The task stays in the queue, although it may start too early.
    KeepUnordered(usize),
    /// The task keeps waiting, although its item has nothing to wait for.
    KeepBlocked,
    /// The task failed or was cancelled, and keeps holding up others although its item is closed.
    KeepAbandoned,
    /// The task is suspended, or stays that way.
    Suspend(Option<usize>),
    /// The suspended task is requeued.
    Resume,
    Complete,
}

/// The outcome for a whole plan.
#[derive(Debug)]
pub(super) struct Schedule {
    /// One for each item.
    pub(super) decisions: Vec<Decision>,
    pub(super) graph: ImportGraph,
    /// For each slot, whether a task that the plan still wants waits for it.
    pub(super) is_awaited: Vec<bool>,
    /// Whether a new task waits for an earlier phase.
    pub(super) follows_phases: bool,
}

/// What it takes to wait for an item.
#[derive(Clone, Debug, Default)]
struct Wait {
    /// The slots of tasks, and of any groups that are too large to copy.
    slots: BTreeSet<usize>,
    /// An item that has to be finished first, but has no task.
    obstacle: Option<usize>,
}

/// Decides on every item. `order` has each item after those that it waits for.
pub(super) fn schedule(items: &[Item], order: &[usize], slots: Vec<Slot>) -> Schedule {
    let mut scheduler = Scheduler {
        items,
        group_waits: vec![Wait::default(); items.len()],
        schedule: Schedule {
            decisions: vec![Decision::Keep; items.len()],
            is_awaited: find_awaited(items, &slots),
            graph: ImportGraph::new(slots),
            follows_phases: false,
        },
    };

    scheduler.close_items();
    let released = scheduler.drop_completed_dependencies();

    for &index in order {
        if items[index].is_group() {
            scheduler.add_group(index);
        } else if items[index].is_open() {
            scheduler.schedule.decisions[index] = scheduler.decide_open_item(index, &released);
        }
    }
    scheduler.schedule
}

/// Returns, for each slot, whether a task waits for it. Tasks whose items are done or cancelled don't count.
fn find_awaited(items: &[Item], slots: &[Slot]) -> Vec<bool> {
    let is_closed = |item: &Item| matches!(item.state, ItemState::Done | ItemState::Cancelled | ItemState::Deleted);
    let mut is_awaited = vec![false; slots.len()];

    for (index, slot) in slots.iter().enumerate() {
        if items.get(index).is_some_and(is_closed) {
            continue;
        }
        for &dependency in &slot.waits_for {
            is_awaited[dependency] = true;
        }
    }
    is_awaited
}

struct Scheduler<'a> {
    items: &'a [Item],
    /// What it takes to wait for each group, by its index. The entries of other items stay empty.
    group_waits: Vec<Wait>,
    schedule: Schedule,
}

impl Scheduler<'_> {
    /// Decides on the items that aren't open.
    fn close_items(&mut self) {
        let waiting = self.items.iter().filter(|item| item.is_open() || item.is_group());
        // The items that others name as dependencies, as opposed to parts or earlier phases.
        let needed: BTreeSet<usize> = waiting.flat_map(|item| &item.dependencies).copied().collect();

        for (index, item) in self.items.iter().enumerate() {
            let progress = match self.schedule.graph.slots[index].progress() {
                None | Some(Progress::Claimed | Progress::Completed) => continue,
                Some(progress) => progress,
            };
            let is_queued = progress == Progress::Queued;
            let is_awaited = self.schedule.is_awaited[index];

            let decision = match item.state {
                ItemState::Done if is_queued || is_awaited => Decision::Complete,
                // An id only ever has one task, so completing that would lose the item if it came back.
                ItemState::Deleted if item.id.is_some() => Decision::Suspend(None),
                // Its parent or the next phase can go ahead without it, but only a completed task releases them.
                ItemState::Cancelled | ItemState::Deleted if is_awaited && !needed.contains(&index) => {
                    Decision::Complete
                }
                ItemState::Cancelled | ItemState::Deferred | ItemState::Blocked | ItemState::Undecided if is_queued => {
                    Decision::Suspend(None)
                }
                ItemState::Deleted if is_queued => Decision::Suspend(None),
                _ => Decision::Keep,
            };

            // An abandoned task would have to be requeued to be completed, and a waiting worker would claim it first.
            self.schedule.decisions[index] = match (decision, progress) {
                (Decision::Complete, Progress::Abandoned) => Decision::KeepAbandoned,
                _ => decision,
            };
        }
    }

    /// Applies the completions to the slots. Returns the tasks that this releases, or cuts off from unfinished tasks
    /// that they waited for indirectly.
    fn drop_completed_dependencies(&mut self) -> BTreeSet<usize> {
        let decisions = &self.schedule.decisions;
        let slots = &mut self.schedule.graph.slots;
        let is_completed = |slot: &usize| decisions.get(*slot) == Some(&Decision::Complete);
        // For each slot, whether it still waits for something after the completions.
        let is_blocked: Vec<_> = slots
            .iter()
            .map(|slot| !slot.waits_for.iter().all(is_completed))
            .collect();

        let mut released = BTreeSet::new();
        for (index, slot) in slots.iter_mut().enumerate() {
            let (completed, remaining): (BTreeSet<_>, _) =
                mem::take(&mut slot.waits_for).into_iter().partition(is_completed);
            slot.waits_for = remaining;

            let is_unblocked = !completed.is_empty() && !is_blocked[index];
            let loses_indirect_wait = completed.iter().any(|&other| is_blocked[other]);
            if is_unblocked || loses_indirect_wait {
                released.insert(index);
            }
        }
        released
    }

    fn add_group(&mut self, index: usize) {
        let mut wait = self.wait_for_prerequisites(index);
        if self.items[index].unknown_label.is_some() {
            wait.obstacle = Some(index);
        }
        self.schedule.graph.drop_redundant(&mut wait.slots);
        self.group_waits[index] = wait;
    }

    fn decide_open_item(&mut self, index: usize, released: &BTreeSet<usize>) -> Decision {
        match self.schedule.graph.slots[index].progress() {
            None => self.decide_new_task(index),
            Some(Progress::Queued) => self.decide_queued_task(index, released),
            Some(Progress::Suspended) => self.decide_suspended_task(index),
            Some(_) => Decision::Keep,
        }
    }

    fn decide_new_task(&mut self, index: usize) -> Decision {
        let wait = self.wait_for_prerequisites(index);
        if let Some(obstacle) = wait.obstacle {
            return Decision::Postpone(obstacle);
        }

        self.create(index, wait.slots);
        Decision::Create
    }

    fn decide_queued_task(&self, index: usize, released: &BTreeSet<usize>) -> Decision {
        let wait = self.wait_for_prerequisites(index);

        let is_blocked_without_reason = wait.slots.is_empty() && !self.schedule.graph.slots[index].waits_for.is_empty();
        // A bridge waits for tasks that its item doesn't, but only a large plan has bridges.
        let may_be_bridge = self.items.len() > limits::DEPENDENCIES;

        match self.find_missing_wait(index, wait) {
            // This import would be what lets the task start too early.
            Some(other) if released.contains(&index) => Decision::Suspend(Some(other)),
            Some(other) => Decision::KeepUnordered(other),
            None if is_blocked_without_reason && !may_be_bridge => Decision::KeepBlocked,
            None => Decision::Keep,
        }
    }

    fn decide_suspended_task(&self, index: usize) -> Decision {
        match self.find_missing_wait(index, self.wait_for_prerequisites(index)) {
            Some(other) => Decision::Suspend(Some(other)),
            None => Decision::Resume,
        }
    }

    /// Finds an item that an existing task should wait for, but doesn't.
    fn find_missing_wait(&self, index: usize, wait: Wait) -> Option<usize> {
        if wait.obstacle.is_some() {
            return wait.obstacle;
        }
        self.find_unawaited(index, wait.slots)
    }

    /// Adds a new task that waits for `slots`, which may include groups.
    fn create(&mut self, index: usize, slots: BTreeSet<usize>) {
        let has_tasks = |&group: &usize| !self.group_waits[group].slots.is_empty();
        self.schedule.follows_phases |= self.items[index].predecessors.iter().any(has_tasks);

        let mut tasks = BTreeSet::new();
        for slot in slots {
            if self.is_group(slot) {
                self.bridge_group(slot);
                tasks.extend(&self.group_waits[slot].slots);
            } else {
                tasks.insert(slot);
            }
        }

        self.schedule.graph.create(index, tasks);
    }

    /// Replaces a large group's members with few enough tasks to depend on. Everything that waits for the group then
    /// shares the same bridges.
    fn bridge_group(&mut self, group: usize) {
        let members = mem::take(&mut self.group_waits[group].slots);
        let mut tasks: BTreeSet<usize> = self.expand(members).collect();

        self.schedule.graph.drop_redundant(&mut tasks);
        self.group_waits[group].slots = self.schedule.graph.bridge(tasks);
    }

    fn is_group(&self, slot: usize) -> bool {
        self.items.get(slot).is_some_and(Item::is_group)
    }

    /// Works out which tasks an item has to wait for, and whether something without a task holds it up.
    fn wait_for_prerequisites(&self, index: usize) -> Wait {
        let item = &self.items[index];
        let is_skipped = |&other: &usize| matches!(self.items[other].state, ItemState::Cancelled | ItemState::Deferred);
        let implied = item
            .parts
            .iter()
            .chain(&item.predecessors)
            .filter(|other| !is_skipped(other));

        let mut wait = Wait::default();
        for &other in item.dependencies.iter().chain(implied) {
            let group = &self.group_waits[other];
            wait.obstacle = wait.obstacle.or(group.obstacle);

            match (self.items[other].state, self.schedule.graph.slots[other].progress()) {
                (ItemState::Done, _) | (_, Some(Progress::Completed)) => {}
                (ItemState::Group, _) if group.slots.len() <= limits::DEPENDENCIES => wait.slots.extend(&group.slots),
                // A large group stays as a single slot until a new task needs its members.
                (ItemState::Group, _) => wait.slots.extend([other]),
                // It has no task, and this import won't create one.
                (_, None) if !self.schedule.graph.is_new(other) => {
                    // Name the cause, rather than another item that it holds up.
                    let cause = match self.schedule.decisions[other] {
                        Decision::Postpone(cause) => cause,
                        _ => other,
                    };
                    wait.obstacle.get_or_insert(cause);
                }
                _ => wait.slots.extend([other]),
            }
        }
        wait
    }

    /// Iterates over the tasks in `slots`, including those in its groups.
    ///
    /// This is a depth-first walk that visits each group once. It's lazy, so that a search can stop at its first match.
    fn expand(&self, slots: BTreeSet<usize>) -> impl Iterator<Item = usize> {
        let mut seen_groups = BTreeSet::new();
        let mut own = slots.into_iter();
        // The remaining members of each group that the walk is inside, outermost first.
        let mut nested: Vec<btree_set::Iter<'_, usize>> = Vec::new();

        iter::from_fn(move || {
            loop {
                let slot = match nested.last_mut().map(Iterator::next) {
                    Some(Some(&slot)) => slot,
                    Some(None) => {
                        nested.pop();
                        continue;
                    }
                    None => own.next()?,
                };

                if !self.is_group(slot) {
                    return Some(slot);
                }
                if seen_groups.insert(slot) {
                    nested.push(self.group_waits[slot].slots.iter());
                }
            }
        })
    }

    /// Finds one of `wanted` that an existing task doesn't wait for, either directly or through a bridge.
    fn find_unawaited(&self, index: usize, wanted: BTreeSet<usize>) -> Option<usize> {
        let slots = &self.schedule.graph.slots;
        let direct = &slots[index].waits_for;
        let is_awaited =
            |task: &usize| direct.contains(task) || direct.iter().any(|&bridge| slots[bridge].waits_for.contains(task));

        self.expand(wanted).find(|task| !is_awaited(task))
    }
}
