//! What the last run made of a plan, and how an agent's answer relates today's parts to that.

use std::collections::{BTreeMap, BTreeSet};

use super::file::PlanFile;
use super::part::{Part, PartKey};

/// The last run of a plan that has been edited since.
#[derive(Debug, Default)]
pub struct EarlierRun<'a> {
    /// The plan as it was then, if that's known.
    pub version: Option<&'a PlanFile>,
    /// Its tasks, in order.
    pub tasks: Vec<EarlierTask<'a>>,
    /// The parts that were left out.
    pub left_out: &'a [Part],
}

/// A task of the last run.
#[derive(Debug)]
pub struct EarlierTask<'a> {
    /// Its part of the plan.
    pub part: &'a Part,
    /// How far it got.
    pub standing: Standing,
    /// What its agent said when it was done.
    pub summary: Option<&'a str>,
}

/// How far a task got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It hasn't started, is under way, or has failed.
    Unfinished,
    /// It has landed, or needed no change.
    Done,
    /// A person has cancelled it.
    Cancelled,
}

/// How a part of today's plan relates to the earlier task that had this key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ruling {
    /// It's the same work, so the task's outcome or its unfinished work stands.
    Same(PartKey),
    /// It asks for the work to be done again.
    Again(PartKey),
}

/// A plan as an agent has split it.
#[derive(Debug)]
pub struct AgentSplit {
    /// In the plan's order.
    pub parts: Vec<Part>,
    /// The rulings, by the keys of those parts. There's none for a finished task that the answer doesn't mention.
    pub rulings: BTreeMap<PartKey, Ruling>,
}

/// The parts that an answer lists.
#[derive(Debug, Default)]
pub(super) struct Listed {
    pub(super) tasks: Vec<Part>,
    pub(super) skipped: Vec<Part>,
    /// The text that's said to be the same work as an earlier task, by that task's position.
    pub(super) done: BTreeMap<usize, Part>,
}

/// What becomes of one earlier task.
#[derive(Debug)]
pub(super) enum Fate {
    /// Its text is gone, or is left out now.
    Dropped,
    /// It stays as it is, because the answer doesn't mention it.
    Unmentioned(Part),
    /// It stays as it is, although the answer has it among its tasks, at this position.
    Relisted(Part, usize),
    /// It's unfinished, and the task at this position in the answer has its words under another heading.
    Moved(usize),
    /// This text is the same work.
    Same(Part),
    /// This text is said to be the same work, but can't be.
    Reworded(Part),
    /// The task at this position in the answer does it again.
    Repeated(usize),
}

impl PlanFile {
    /// Decides what becomes of the earlier task at `position`.
    pub(super) fn find_fate(&self, earlier: &EarlierRun<'_>, position: usize, listed: &Listed) -> Fate {
        let task = &earlier.tasks[position];
        if let Some(claimed) = listed.done.get(&position) {
            return self.judge_claim(claimed, task.part, earlier.version);
        }

        match self.find(task.part) {
            Some(unchanged) => self.judge_unchanged(unchanged, task.standing, listed),
            None => self.judge_changed(task, earlier.version, listed),
        }
    }

    /// Decides on a finished task, `old`, when the answer claims that some of today's text is the same work.
    fn judge_claim(&self, claimed: &Part, old: &Part, earlier: Option<&Self>) -> Fate {
        // An open checkbox that's new or reworded asks for more work, whatever the agent says.
        if let Some(&index) = self.list_reworded_boxes(claimed, old, earlier).first() {
            return Fate::Reworded(self.retitle(claimed.clone(), index));
        }

        match self.find(old) {
            Some(unchanged) if self.has_same_text(claimed, &unchanged) => Fate::Same(unchanged),
            _ => Fate::Same(claimed.clone()),
        }
    }

    /// Decides on a task whose text is still in the plan.
    fn judge_unchanged(&self, unchanged: Part, standing: Standing, listed: &Listed) -> Fate {
        if standing == Standing::Done {
            return match listed.tasks.iter().position(|new| self.takes_over(new, &unchanged)) {
                Some(position) => Fate::Repeated(position),
                None => Fate::Unmentioned(unchanged),
            };
        }

        // Listing the task again doesn't make it new. Unfinished work keeps its branch, and only a person can undo a
        // cancellation.
        if let Some(position) = listed.tasks.iter().position(|new| self.has_same_text(new, &unchanged)) {
            return Fate::Relisted(unchanged, position);
        }

        let is_skipped = listed
            .skipped
            .iter()
            .any(|skipped| self.takes_over(skipped, &unchanged));
        if is_skipped && standing == Standing::Unfinished {
            Fate::Dropped
        } else {
            Fate::Unmentioned(unchanged)
        }
    }

    /// Decides on a task whose text or heading has changed. It only survives if it's unfinished and has merely moved.
    fn judge_changed(&self, task: &EarlierTask<'_>, earlier: Option<&Self>, listed: &Listed) -> Fate {
        let (Standing::Unfinished, Some(earlier)) = (task.standing, earlier) else {
            return Fate::Dropped;
        };

        let moved = listed
            .tasks
            .iter()
            .position(|new| self.has_words_of(new, task.part, earlier));
        moved.map_or(Fate::Dropped, Fate::Moved)
    }

    /// Returns whether two parts have the same lines, apart from headings, which an agent may or may not include.
    pub(super) fn has_same_text(&self, one: &Part, other: &Part) -> bool {
        if one.lines == other.lines {
            return true;
        }

        let body: Vec<usize> = self.list_body(one).collect();
        !body.is_empty() && self.list_body(other).eq(body)
    }

    /// Returns whether `new` has all the text of `old`, or one of its open checkboxes. A smaller overlap doesn't count,
    /// because tasks may share headings and remarks.
    fn takes_over(&self, new: &Part, old: &Part) -> bool {
        let lines: BTreeSet<usize> = new.lines.iter().copied().collect();
        let mut body: Vec<usize> = self.list_body(old).collect();
        if body.is_empty() {
            body.clone_from(&old.lines);
        }

        let has_all_text = !body.is_empty() && body.iter().all(|index| lines.contains(index));
        let mut open_boxes = self.list_boxes(old).filter(|index| self.lines[*index].is_open);
        has_all_text || open_boxes.any(|index| lines.contains(&index))
    }
}
