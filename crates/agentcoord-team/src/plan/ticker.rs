//! Works out a plan's ticks from its text and the run's record. They're never merged, so they can't conflict.

use agentcoord_git::Checkout;
use agentcoord_plan::{Boxes, Part, PlanFile};

use super::parse;
use super::text_merge::{Merged, Versions, merge_texts};
use crate::error::Result;
use crate::record::{Entry, RunRecord};

/// Returns whether a plan has been replaced rather than edited, given how many of its items are still there, how many
/// finished ones are gone, and how many open ones are new.
///
/// People also reword and remove items, so most of the plan has to be different. One changed item is always an edit.
pub(crate) fn is_replaced(kept: usize, removed: usize, added: usize) -> bool {
    let is_tie = removed == kept && added == kept;
    if is_tie {
        // Rewording one item out of two keeps one, removes one and adds one.
        return removed >= 2;
    }
    removed >= kept && added >= kept
}

/// Ticks any version of a run's plan.
#[derive(Debug)]
pub(crate) struct Ticker<'a> {
    pub(crate) name: &'a str,
    pub(crate) record: &'a RunRecord,
    /// The parts to tick.
    pub(crate) done: Vec<&'a Part>,
    /// The version that the record describes, if that's known.
    pub(crate) saved: Option<&'a PlanFile>,
}

impl Ticker<'_> {
    /// Ticks the finished items, unless the file has a new plan, in which the same words ask for new work.
    pub(crate) fn tick(&self, content: &[u8]) -> Vec<u8> {
        let ticked = match (self.parse_unless_replaced(content), self.saved) {
            (Some(version), Some(saved)) => version.tick_edited(&self.done, saved),
            (Some(version), None) => version.tick(self.done.iter().copied()),
            (None, _) => None,
        };
        ticked.unwrap_or_else(|| content.to_vec())
    }

    /// Returns the person's version, with whatever the other one has changed besides ticking the run's items.
    pub(crate) fn merge(&self, checkout: &Checkout, versions: Versions<'_>) -> Result<Merged> {
        let Versions {
            ancestor,
            from_person,
            from_run,
        } = versions;
        let clean = |content: Vec<u8>| Merged {
            content,
            had_conflict: false,
        };
        let own = self.list_own_parts();

        // The person hasn't touched the plan, so the run's version will do.
        if from_person == ancestor && !self.has_unwanted_tick(from_run, &own) {
            return Ok(clean(from_run.to_vec()));
        }

        // A digest ignores ticks, so equal digests mean that the run's branch has only changed ticks. Only those
        // that a reviewer has changed there need to be copied to the person's version.
        if let Some(ancestor) = parse(ancestor.to_vec(), self.name)
            && let Some(from_run) = parse(from_run.to_vec(), self.name)
            && ancestor.digest == from_run.digest
        {
            let version = self.parse_unless_replaced(from_person);
            let ticked = version.and_then(|version| version.copy_ticks([&ancestor, &from_run], &own));
            return Ok(clean(ticked.unwrap_or_else(|| from_person.to_vec())));
        }

        // Ticking all three versions alike leaves only the edits to the text for git to merge.
        let [ancestor, from_person, from_run] = [ancestor, from_person, from_run].map(|content| self.tick(content));
        let versions = Versions {
            ancestor: &ancestor,
            from_person: &from_person,
            from_run: &from_run,
        };
        merge_texts(checkout, versions)
    }

    /// Lists the parts that the run itself may have ticked, because they're done or were done before. A tick on any
    /// other part is a reviewer's.
    fn list_own_parts(&self) -> Vec<&Part> {
        let is_own = |entry: &&Entry| entry.is_done() || entry.repeats.is_some();
        let items = self.record.list_items();
        items.filter(is_own).map(|entry| &entry.part).collect()
    }

    /// Returns whether one of `parts` is ticked although it doesn't count as done any more.
    fn has_unwanted_tick(&self, content: &[u8], parts: &[&Part]) -> bool {
        let Some(version) = parse(content.to_vec(), self.name) else {
            return false;
        };
        let mut unwanted = parts
            .iter()
            .filter(|part| self.done.iter().all(|done| done.key != part.key));
        unwanted.any(|part| version.read_boxes(part, None) == Some(Boxes::Ticked))
    }

    /// Parses a version of the plan, unless it has so little in common with the run's that it's a new plan.
    fn parse_unless_replaced(&self, content: &[u8]) -> Option<PlanFile> {
        let version = parse(content.to_vec(), self.name)?;
        if self.is_new_plan(&version) {
            return None;
        }
        Some(version)
    }

    fn is_new_plan(&self, version: &PlanFile) -> bool {
        let (items_kept, items_gone): (Vec<_>, Vec<_>) = self
            .record
            .list_items()
            .partition(|entry| version.read_boxes(&entry.part, self.saved).is_some());

        let known = self.record.list_parts();
        let found: Vec<Part> = known.iter().filter_map(|part| version.find(part)).collect();
        let added = version.count_new_lines(&found, self.saved);

        // Mistaking a new plan for the old one is the worse error: a wrong tick would skip work, whereas the next run
        // can still add a missing one. So the items that were ticked before this run count as evidence too.
        let (ticks_kept, ticks_gone) = match self.saved {
            Some(saved) => version.count_earlier_ticks(saved, &known),
            None => (0, 0),
        };
        let kept = items_kept.len() + ticks_kept;
        let removed = items_gone.iter().filter(|entry| entry.is_finished()).count() + ticks_gone;
        removed > 0 && is_replaced(kept, removed, added)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Outcome;

    const NAME: &str = "PLAN.md";

    /// The plan after the person's edit and with the expected ticks, and whether a finished item stays open in it.
    const EDITS: [(&str, bool); 7] = [
        // An item is added, or the heading changes.
        ("# Shop\n- [x] A\n- [x] B\n- [ ] C\n", false),
        ("# Store\n- [x] A\n- [x] B\n", false),
        // Both at once may be a new plan, and so may one in which most items are different.
        ("# Store\n- [ ] C\n- [ ] A\n- [ ] B\n", true),
        ("# Shop\n- [ ] C\n- [ ] D\n- [ ] B\n", true),
        // An item that has gained a twin, other words or another step is no longer the finished one.
        ("# Shop\n- [ ] A\n- [x] B\n- [ ] A\n", false),
        ("# Shop\n- [ ] A2\n- [x] B\n", false),
        ("# Shop\n- [x] A\n- [ ] B\n  - More\n", false),
    ];

    #[test]
    fn edited_plan_is_ticked_unless_it_may_be_a_new_one() {
        let saved = parse(b"# Shop\n- [ ] A\n- [ ] B\n".to_vec(), NAME).expect("text");
        let finish = |part: &Part| Entry {
            part: part.clone(),
            outcome: Some(Outcome::Unchanged { reason: String::new() }),
            ..Entry::default()
        };
        let record = RunRecord {
            entries: saved.items().iter().map(finish).collect(),
            ..RunRecord::default()
        };
        let ticker = Ticker {
            name: NAME,
            record: &record,
            done: saved.items().iter().collect(),
            saved: Some(&saved),
        };

        for (expected, stays_open) in EDITS {
            let edited = expected.replace("[x]", "[ ]");

            let ticked = parse(ticker.tick(edited.as_bytes()), NAME).expect("text");

            assert_eq!(String::from_utf8_lossy(ticked.as_bytes()), expected);
            let is_open = |part: &Part| ticked.read_boxes(part, Some(&saved)) == Some(Boxes::Open);
            assert_eq!(saved.items().iter().any(is_open), stays_open, "{expected}");
        }
    }
}
