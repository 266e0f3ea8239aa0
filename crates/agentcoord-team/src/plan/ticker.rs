//! Ticks a plan by one rule: an item is ticked if it's done and its text is still there, unless the plan is
//! [new](agentcoord_plan::Turnover::is_new_plan).

use agentcoord_plan::{Part, PlanFile};

use super::parse;
use super::turnover::measure_turnover;
use crate::record::RunRecord;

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
    pub(crate) fn tick(&self, content: &[u8]) -> Vec<u8> {
        let ticked = match (self.parse_unless_replaced(content), self.saved) {
            (Some(version), Some(saved)) => version.tick_edited(&self.done, saved),
            (Some(version), None) => version.tick(self.done.iter().copied()),
            (None, _) => None,
        };
        ticked.unwrap_or_else(|| content.to_vec())
    }

    pub(super) fn parse_unless_replaced(&self, content: &[u8]) -> Option<PlanFile> {
        let version = parse(content.to_vec(), self.name);
        version.filter(|version| !measure_turnover(self.record, self.saved, version).is_new_plan())
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_plan::Boxes;

    use super::*;
    use crate::record::{Entry, Outcome};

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
