//! Decides what a start does about each part of the plan, given what became of it in the last run.
//!
//! [`decide`] is a pure function of the [`Facts`], so each of its rules is tested by a row in a table.

#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap};

use agentcoord_plan::{Part, PartKey};

use crate::marks::Mark;
use crate::record::{Entry, RunRecord};

/// Everything that the decision depends on.
#[derive(Debug)]
pub(super) struct Facts<'a> {
    /// The last run, with its latest outcomes.
    pub(super) record: &'a RunRecord,
    /// Today's plan, without the parts that are left out.
    pub(super) parts: &'a [Part],
    pub(super) delivery: Delivery,
    /// The work that has landed, but is neither on the target nor merged.
    pub(super) missing: BTreeSet<Mark>,
    /// The finished parts that were ticked in the person's copy, and are open again.
    pub(super) unticked: BTreeSet<PartKey>,
    /// Without a plan, the parts stand for tasks in the queue, and those can't be done a second time.
    pub(super) has_plan: bool,
    /// Whether the person wants to disregard the last run.
    pub(super) starts_over: bool,
    /// Whether the person wants failed tasks to be tried again.
    pub(super) retries: bool,
}

/// Whether the last run's work has reached the branch that it's meant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Delivery {
    /// It's waiting on the run's own branch.
    Pending,
    /// It lands on a branch that the person has chosen, so there's no merge to wait for.
    Direct,
    /// The base has whatever the target has.
    Merged,
}

#[derive(Debug)]
pub(super) struct Decision<'a> {
    /// One for each part, in the order of the plan.
    pub(super) verdicts: Vec<(&'a Part, Verdict<'a>)>,
    /// The entries that are redone because their work is missing. That takes the person's consent.
    pub(super) missing: Vec<&'a Entry>,
    /// Whether the last run has ended, so that any further work is a new run.
    pub(super) has_ended: bool,
}

/// What happens to one part. Any entry that no verdict carries over is retired.
#[derive(Clone, Copy, Debug)]
pub(super) enum Verdict<'a> {
    /// It's ticked, and needs no entry.
    Skip,
    /// It's new work.
    Add,
    /// It starts from scratch, under a new mark.
    Redo,
    /// This entry stands for it, with its outcome or its unfinished work.
    Keep(&'a Entry),
    /// This entry has failed, and gets another try.
    Retry(&'a Entry),
    /// The person has ticked it, so this unfinished entry needs no more work.
    Close(&'a Entry),
}

pub(super) fn decide<'a>(facts: &Facts<'a>) -> Decision<'a> {
    let missing = facts.list_missing();
    let has_ended = missing.is_empty() && facts.is_delivered();
    let is_new_plan = facts.is_new_plan(has_ended);
    let known: HashMap<&PartKey, &Entry> = facts
        .record
        .list_items()
        .map(|entry| (&entry.part.key, entry))
        .collect();

    let mut verdicts = Vec::new();
    for part in facts.parts {
        let verdict = match known.get(&part.key) {
            Some(entry) if facts.still_counts(entry, &missing, is_new_plan) => {
                facts.carry_over(entry, part, is_new_plan)
            }
            _ if part.is_ticked => Verdict::Skip,
            Some(_) => Verdict::Redo,
            None => Verdict::Add,
        };
        verdicts.push((part, verdict));
    }
    Decision {
        verdicts,
        missing,
        has_ended,
    }
}

impl<'a> Facts<'a> {
    /// Missing work only matters while the plan still asks for it.
    fn list_missing(&self) -> Vec<&'a Entry> {
        if !self.has_plan || self.starts_over {
            return Vec::new();
        }
        let open = list_open_keys(self.parts);
        self.record
            .list_items()
            .filter(|entry| self.missing.contains(&entry.mark) && open.contains(&entry.part.key))
            .collect()
    }

    fn is_delivered(&self) -> bool {
        let is_finished = self.record.entries.iter().all(Entry::is_finished);
        match self.delivery {
            Delivery::Pending => false,
            Delivery::Direct => is_finished,
            // A target without work counts as merged, even if the run has only just begun.
            Delivery::Merged => is_finished || self.record.list_landed().next().is_some(),
        }
    }

    /// Returns whether the plan has been replaced, so that an item which it shares with the last one is new work.
    fn is_new_plan(&self, has_ended: bool) -> bool {
        if !self.has_plan {
            return false;
        }
        let keys: BTreeSet<&PartKey> = self.parts.iter().map(|part| &part.key).collect();
        let (kept, gone): (Vec<&Entry>, Vec<&Entry>) = self
            .record
            .list_items()
            .partition(|entry| keys.contains(&entry.part.key));
        if has_ended {
            return !gone.is_empty();
        }

        // Before a run has ended, people also reword and remove items. So then most of the plan has to be different.
        let kept: BTreeSet<&PartKey> = kept.iter().map(|entry| &entry.part.key).collect();
        let removed = gone.iter().filter(|entry| entry.is_finished()).count();
        let open = self.parts.iter().filter(|part| !part.is_ticked);
        let added = open.filter(|part| !kept.contains(&part.key)).count();

        let is_tie = removed == kept.len() && added == kept.len();
        removed >= kept.len() && added >= kept.len() && !is_tie
    }

    /// Returns whether what has been done for an entry counts towards today's plan.
    fn still_counts(&self, entry: &Entry, missing: &[&Entry], is_new_plan: bool) -> bool {
        if self.starts_over {
            return false;
        }
        if !entry.is_finished() {
            // Unfinished work may be on top of what's missing, and would bring that back.
            return missing.is_empty();
        }

        let is_wanted_again = is_new_plan || self.unticked.contains(&entry.part.key);
        !is_wanted_again && !missing.contains(&entry)
    }

    fn carry_over(&self, entry: &'a Entry, part: &Part, is_new_plan: bool) -> Verdict<'a> {
        if part.is_ticked && !entry.is_finished() {
            Verdict::Close(entry)
        } else if entry.has_failed() && (self.retries || is_new_plan) {
            Verdict::Retry(entry)
        } else {
            Verdict::Keep(entry)
        }
    }
}

pub(super) fn list_open_keys(parts: &[Part]) -> BTreeSet<&PartKey> {
    let open = parts.iter().filter(|part| !part.is_ticked);
    open.map(|part| &part.key).collect()
}
