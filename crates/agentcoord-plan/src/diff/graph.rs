//! The tasks that there will be after an import, and how they wait for each other within the limit on dependencies.
//!
//! When a task has to wait for more tasks than the limit allows, it waits for some of them through a *bridge*: another
//! new task that's given those as extra dependencies. If no task can serve as one, a *checkpoint* is added, which is a
//! task without any work.

use std::collections::BTreeSet;
use std::mem;

use agentcoord::core::limits;

use super::queue::Slot;

/// A task needs room for this many more dependencies to be worth using as a bridge.
const MIN_BRIDGE_ROOM: usize = 8;

#[derive(Debug)]
pub(super) struct ImportGraph {
    /// Starts with one slot for each of the plan's items.
    pub(super) slots: Vec<Slot>,
    /// The slots of the new tasks, each after those that it waits for. One that has no item is a checkpoint.
    pub(super) creations: Vec<usize>,
    /// The new tasks that were given extra dependencies, so that others can wait for more than the limit.
    pub(super) bridges: BTreeSet<usize>,
    /// For each slot with a new task, its position among the creations.
    positions: Vec<Option<usize>>,
}

impl ImportGraph {
    pub(super) fn new(slots: Vec<Slot>) -> Self {
        Self {
            positions: vec![None; slots.len()],
            slots,
            creations: Vec::new(),
            bridges: BTreeSet::new(),
        }
    }

    /// Adds a new task that waits for any number of others.
    pub(super) fn create(&mut self, slot: usize, waits_for: BTreeSet<usize>) {
        self.slots[slot].waits_for = self.bridge(waits_for);
        self.add_creation(slot);
    }

    pub(super) fn is_new(&self, slot: usize) -> bool {
        self.positions[slot].is_some()
    }

    /// Removes the tasks that another one of them waits for.
    pub(super) fn drop_redundant(&self, slots: &mut BTreeSet<usize>) {
        for slot in slots.clone() {
            for dependency in &self.slots[slot].waits_for {
                slots.remove(dependency);
            }
        }
    }

    /// Returns few enough tasks to depend on, which can only be finished after all of `tasks`.
    ///
    /// The last of the new tasks each take on a share of the earlier ones, so nobody has extra work. A checkpoint is
    /// only needed if there's no such task.
    pub(super) fn bridge(&mut self, mut tasks: BTreeSet<usize>) -> BTreeSet<usize> {
        while tasks.len() > limits::DEPENDENCIES {
            // A task can only depend on those that are created before it.
            let mut remaining = Vec::from_iter(mem::take(&mut tasks));
            remaining.sort_by_key(|&slot| self.positions[slot]);

            while let Some(&last) = remaining.last() {
                // An existing task can't take on dependencies. The last one left needs none, so it can stand for
                // itself.
                let has_room = self.room(last) >= MIN_BRIDGE_ROOM;
                let bridge = if remaining.len() == 1 || (self.is_new(last) && has_room) {
                    remaining.pop();
                    last
                } else {
                    self.add_checkpoint()
                };

                let share = remaining.split_off(remaining.len().saturating_sub(self.room(bridge)));
                if !share.is_empty() {
                    self.bridges.insert(bridge);
                }
                self.slots[bridge].waits_for.extend(share);
                tasks.insert(bridge);
            }
        }
        tasks
    }

    fn room(&self, slot: usize) -> usize {
        limits::DEPENDENCIES.saturating_sub(self.slots[slot].waits_for.len())
    }

    fn add_checkpoint(&mut self) -> usize {
        let slot = self.slots.len();
        self.slots.push(Slot::default());
        self.positions.push(None);

        self.add_creation(slot);
        slot
    }

    fn add_creation(&mut self, slot: usize) {
        self.positions[slot] = Some(self.creations.len());
        self.creations.push(slot);
    }
}
