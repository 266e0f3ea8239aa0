//! Takes the importer's items as a plan's parts.

use std::collections::HashMap;

use agentcoord_util::digest::short_digest;

use super::file::PlanFile;
use super::part::{LeftOut, Part, PartKey, TrackedPart};
use crate::diff::{Plan, desired_task};
use crate::error::PlanError;
use crate::invalid_entries::MAX_LISTED_PROBLEMS;
use crate::item::{Item, ItemState, UnknownLabel};
use crate::validation::seal_and_validate;

impl PlanFile {
    /// Returns the tasks among `kept` that an agent has chosen, and the importer's items for the rest of the plan.
    /// `is_done` says whether a label that the plan lacks stands for finished work.
    pub fn split_literally(
        &self,
        mut kept: Vec<Part>,
        is_done: &dyn Fn(&UnknownLabel) -> bool,
    ) -> Result<Vec<Part>, PlanError> {
        kept.retain(|part| part.is_from_agent() && part.left_out.is_none());
        let find_owner = |item: &Part| kept.iter().find(|part| part.covers(item));

        let mut parts = kept.clone();
        for mut item in self
            .list_items(is_done)
            .into_iter()
            .filter(|item| find_owner(item).is_none())
        {
            // If it waits for an item that a kept task covers, it has to wait for that task instead.
            for key in &mut item.after {
                if let Some(owner) = self.find_item(key).and_then(find_owner) {
                    key.clone_from(&owner.key);
                }
            }
            parts.push(item);
        }

        self.validate_tasks(&parts)?;
        Ok(parts)
    }

    /// Checks that the backend would accept the task of each part that's still to be done.
    fn validate_tasks(&self, parts: &[Part]) -> Result<(), PlanError> {
        let mut reasons = Vec::new();
        for part in parts.iter().filter(|part| !part.is_ticked && part.left_out.is_none()) {
            if let Some(task) = &part.task
                && let Err(error) = seal_and_validate(task.clone())
            {
                reasons.push(format!("`{}`: {error}", part.title));
            }
        }
        if reasons.is_empty() {
            return Ok(());
        }

        let count = reasons.len();
        reasons.truncate(MAX_LISTED_PROBLEMS);
        let file = self.path.clone();
        Err(PlanError::InvalidItems { file, count, reasons })
    }

    /// Keeps an import of this same file from queuing the items that a run has queued. Returns how many those are.
    pub fn leave_alone(&self, plan: &mut Plan, tracked: &[TrackedPart]) -> usize {
        let queued = tracked
            .iter()
            .filter(|one| one.is_in_queue || (one.is_done && one.obstacle.is_none()));
        let found: Vec<(Part, bool)> = queued
            .filter_map(|one| Some((self.find(&one.part)?, one.is_done)))
            .collect();
        let mut count = 0;

        // `self.items` has one part for each of the plan's items apart from groups, in the same order.
        let items = plan.items_mut().iter_mut().filter(|item| !item.is_group());
        for (item, own) in items.zip(&self.items).filter(|(item, _)| item.is_open()) {
            if let Some((_, is_done)) = found.iter().find(|(part, _)| part.covers(own)) {
                item.state = if *is_done { ItemState::Done } else { ItemState::Unknown };
                count += 1;
            }
        }
        count
    }

    /// Makes a part of each of the importer's items, apart from groups.
    pub(super) fn list_items(&self, is_done: &dyn Fn(&UnknownLabel) -> bool) -> Vec<Part> {
        let Some(plan) = &self.plan else { return Vec::new() };
        let items = plan.items();
        let keys = self.derive_keys(items);

        let mut parts = Vec::new();
        for (index, order) in plan.find_order(is_done).into_iter().enumerate() {
            let item = &items[index];
            if item.is_group() {
                continue;
            }

            let passages = self.group_lines(item.lines.iter().copied());
            let mut part = Part {
                task: Some(desired_task(item)),
                is_ticked: item.state == ItemState::Done,
                lines: passages.into_iter().flatten().collect(),
                start: item.lines.first().copied().unwrap_or_default(),
                ..Part::named(keys[index].clone(), &item.title)
            };
            match order {
                Ok(awaited) => {
                    part.after = awaited.into_iter().map(|other| keys[other].clone()).collect();
                    part.left_out = self.explain_state(item);
                }
                Err(obstacle) => part.left_out = Some(explain_obstacle(&items[obstacle])),
            }
            parts.push(part);
        }
        parts
    }

    /// Returns the key of each item. Items with the same text are numbered, so that their keys differ.
    fn derive_keys(&self, items: &[Item]) -> Vec<PartKey> {
        let mut twins: HashMap<Vec<String>, usize> = HashMap::new();
        let mut keys = Vec::new();

        for item in items {
            let digests = self.digest_item(item);
            let count = twins.entry(digests.clone()).or_default();
            keys.push(PartKey::derive(&digests, *count));
            *count += 1;
        }
        keys
    }

    fn digest_item(&self, item: &Item) -> Vec<String> {
        let ranges = self.group_lines(item.lines.iter().copied());
        if !ranges.is_empty() {
            return ranges.into_iter().map(|range| self.digest_lines(range)).collect();
        }

        // An item without lines comes from JSON or YAML. Its description ends with its ID and its context.
        let texts = [item.title.as_str(), item.description.as_deref().unwrap_or_default()];
        vec![short_digest(
            texts.map(|text| text.split_whitespace().collect::<String>()),
        )]
    }

    /// Says why an item's state keeps it from being a task, if it does.
    fn explain_state(&self, item: &Item) -> Option<LeftOut> {
        let has_open_box = item
            .checkbox
            .is_some_and(|checkbox| self.lines[checkbox.line - 1].is_open);
        let (reason, is_required) = match item.state {
            ItemState::Cancelled | ItemState::Deleted | ItemState::Deferred => (item.state.name(), false),
            ItemState::Blocked => (item.state.name(), has_open_box),
            ItemState::Undecided => ("replace it in the plan with your decision", true),
            ItemState::Unknown if has_open_box => ("it's part of a cycle of dependencies", true),
            ItemState::Unknown => (item.state.name(), false),
            ItemState::Open | ItemState::Started | ItemState::Done | ItemState::Group => return None,
        };

        let reason = reason.to_owned();
        Some(LeftOut {
            reason,
            is_required,
            is_deferred: false,
        })
    }
}

/// Says why an item is left out when it waits for `obstacle`, which has no task.
fn explain_obstacle(obstacle: &Item) -> LeftOut {
    LeftOut {
        reason: format!("it waits for {}", obstacle.describe_obstacle()),
        is_required: true,
        is_deferred: false,
    }
}
