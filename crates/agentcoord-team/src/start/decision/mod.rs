//! Decides what a start does about each part of the plan, given what became of it in the last run.
//!
//! [`decide`] is a pure function of the [`Facts`], so each of its rules is tested by a row in a table.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use agentcoord_plan::{Part, PartKey, Ruling, Turnover};

use crate::marks::Mark;
use crate::record::{Entry, RunRecord};
use crate::state::Delivery;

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
    /// The keys of the finished entries that were ticked in the person's copy, and are open again.
    pub(super) unticked: BTreeSet<PartKey>,
    /// How today's parts relate to the entries, where their keys don't tell.
    pub(super) rulings: BTreeMap<PartKey, Ruling>,
    /// What the person has said about that, having seen the decision.
    pub(super) overrulings: BTreeMap<PartKey, Ruling>,
    /// Without a plan, the parts stand for tasks in the queue, and those can't be done a second time.
    pub(super) has_plan: bool,
    pub(super) is_split_by_agent: bool,
    /// Whether the person wants to disregard the last run.
    pub(super) starts_over: bool,
    /// Whether the person wants failed tasks to be tried again.
    pub(super) retries: bool,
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
    /// It's what this entry was about, but starts from scratch, under a new mark.
    Redo(&'a Entry),
    /// The person says that this finished entry stands for it, whatever speaks against that.
    Accept(&'a Entry),
    /// This entry stands for it, with its outcome or its unfinished work.
    Keep(&'a Entry),
    /// This entry has failed, and gets another try.
    Retry(&'a Entry),
    /// The person has ticked it, so this unfinished entry needs no more work.
    Close(&'a Entry),
}

pub(super) fn decide<'a>(facts: &Facts<'a>) -> Decision<'a> {
    let matches = facts.match_entries();
    let missing = facts.list_missing(&matches);
    let has_ended = missing.is_empty() && facts.is_delivered();
    let is_new_plan = facts.is_new_plan(&matches, has_ended);
    let entries: HashMap<&PartKey, &Entry> = matches.iter().map(|&(part, entry)| (&part.key, entry)).collect();

    let mut verdicts = Vec::new();
    let mut continued: BTreeSet<Mark> = BTreeSet::new();
    for part in facts.parts {
        let entry = entries.get(&part.key).copied();
        // An entry can only stand for one part.
        let is_free = |entry: &Entry| !continued.contains(&entry.mark);

        let verdict = match entry {
            Some(entry) if is_free(entry) && facts.still_counts(part, entry, &missing, is_new_plan) => {
                continued.insert(entry.mark.clone());
                facts.carry_over(entry, part, is_new_plan)
            }
            _ if part.is_ticked => Verdict::Skip,
            Some(entry) => Verdict::Redo(entry),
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
    /// Pairs today's parts with the entries that were about the same thing, whether or not those still count.
    pub(super) fn match_entries(&self) -> Vec<(&'a Part, &'a Entry)> {
        let entries = self.record.list_items();
        let known: HashMap<&PartKey, &Entry> = entries.map(|entry| (&entry.part.key, entry)).collect();

        let find = |part: &'a Part| {
            let key = match self.rulings.get(&part.key) {
                Some(Ruling::Same(key) | Ruling::Again(key)) => key,
                None => &part.key,
            };
            Some((part, *known.get(key)?))
        };
        self.parts.iter().filter_map(find).collect()
    }

    /// Returns whether a part has an entry's own text, or text that's known to mean the same.
    fn is_same_text(&self, part: &Part, entry: &Entry) -> bool {
        part.key == entry.part.key || matches!(self.rulings.get(&part.key), Some(Ruling::Same(_)))
    }

    /// Missing work only matters while the plan still asks for it.
    fn list_missing(&self, matches: &[(&Part, &'a Entry)]) -> Vec<&'a Entry> {
        if !self.has_plan || self.starts_over {
            return Vec::new();
        }
        let open = matches
            .iter()
            .filter(|(part, entry)| !part.is_ticked && self.is_same_text(part, entry));
        open.map(|&(_, entry)| entry)
            .filter(|entry| self.missing.contains(&entry.mark))
            .collect()
    }

    fn is_delivered(&self) -> bool {
        let is_finished = self.record.entries.iter().all(Entry::is_finished);
        match self.delivery {
            Delivery::Unmerged | Delivery::Unpulled | Delivery::Unclear => false,
            Delivery::Direct => is_finished,
            // A target without work may also mean that the run has only just begun.
            Delivery::Merged | Delivery::Empty | Delivery::Deleted => {
                is_finished || self.record.list_landed().next().is_some()
            }
        }
    }

    /// Returns whether the plan has been replaced, so that an item which it shares with the last one is new work.
    fn is_new_plan(&self, matches: &[(&Part, &Entry)], has_ended: bool) -> bool {
        if !self.has_plan {
            return false;
        }
        let same = matches.iter().filter(|(part, entry)| self.is_same_text(part, entry));
        let (kept_parts, kept_entries): (BTreeSet<&PartKey>, BTreeSet<&Mark>) =
            same.map(|(part, entry)| (&part.key, &entry.mark)).unzip();
        let gone: Vec<&Entry> = self
            .record
            .list_items()
            .filter(|entry| !kept_entries.contains(&entry.mark))
            .collect();

        // Once a run has ended, a plan that has lost any of its items counts as new. That doesn't apply if an agent has
        // split it, because the agent would have said so if it saw a reason to repeat the remaining items.
        if has_ended && !self.is_split_by_agent {
            return !gone.is_empty();
        }

        let removed = gone.iter().filter(|entry| entry.is_finished()).count();
        let open = self.parts.iter().filter(|part| !part.is_ticked);
        let added = open.filter(|part| !kept_parts.contains(&part.key)).count();
        let kept = kept_entries.len();
        Turnover { kept, removed, added }.is_new_plan()
    }

    /// Returns whether what has been done for an entry counts towards a part of today's plan.
    fn still_counts(&self, part: &Part, entry: &Entry, missing: &[&Entry], is_new_plan: bool) -> bool {
        if self.starts_over {
            return false;
        }
        if !entry.is_finished() {
            // Unfinished work may be on top of what's missing, and would bring that back.
            return missing.is_empty();
        }
        if missing.contains(&entry) {
            return false;
        }

        // What the person wants comes first, whether they have said so or have taken a tick away. Only then does the
        // agent's ruling count.
        if let Some(overruling) = self.overrulings.get(&part.key) {
            return matches!(overruling, Ruling::Same(_));
        }
        if self.unticked.contains(&entry.part.key) {
            return false;
        }
        match self.rulings.get(&part.key) {
            Some(Ruling::Same(_)) => true,
            Some(Ruling::Again(_)) => false,
            // A cancelled item stays cancelled until it's retried or reworded.
            None => !is_new_plan || !entry.is_done(),
        }
    }

    fn carry_over(&self, entry: &'a Entry, part: &Part, is_new_plan: bool) -> Verdict<'a> {
        if self.overrulings.contains_key(&part.key) && entry.is_finished() {
            Verdict::Accept(entry)
        } else if part.is_ticked && !entry.is_finished() {
            Verdict::Close(entry)
        } else if entry.has_failed() && (self.retries || is_new_plan) {
            Verdict::Retry(entry)
        } else {
            Verdict::Keep(entry)
        }
    }
}
