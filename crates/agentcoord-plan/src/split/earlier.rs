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
    /// By the keys of those parts. There's none for a finished task that the answer doesn't mention.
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
        let unchanged = self.find(task.part);

        if let Some(claimed) = listed.done.get(&position) {
            let reworded = self.list_reworded_boxes(claimed, task.part, earlier.version);
            return match (reworded.first(), unchanged) {
                (Some(index), _) => Fate::Reworded(self.retitle(claimed.clone(), *index)),
                (None, Some(unchanged)) if self.has_same_text(claimed, &unchanged) => Fate::Same(unchanged),
                (None, _) => Fate::Same(claimed.clone()),
            };
        }

        let mut tasks = listed.tasks.iter();
        let Some(unchanged) = unchanged else {
            let moved = match (task.standing, earlier.version) {
                (Standing::Unfinished, Some(old)) => tasks.position(|new| self.has_words_of(new, task.part, old)),
                _ => None,
            };
            return moved.map_or(Fate::Dropped, Fate::Moved);
        };
        if task.standing == Standing::Done {
            return match tasks.position(|new| self.takes_over(new, &unchanged)) {
                Some(position) => Fate::Repeated(position),
                None => Fate::Unmentioned(unchanged),
            };
        }

        // Unfinished work keeps its branch, and only a person takes a cancellation back.
        let is_skipped = listed
            .skipped
            .iter()
            .any(|skipped| self.takes_over(skipped, &unchanged));
        match tasks.position(|new| self.has_same_text(new, &unchanged)) {
            Some(position) => Fate::Relisted(unchanged, position),
            None if is_skipped && task.standing == Standing::Unfinished => Fate::Dropped,
            None => Fate::Unmentioned(unchanged),
        }
    }

    /// An agent may or may not count a task's heading among its lines.
    fn has_same_text(&self, one: &Part, other: &Part) -> bool {
        let body = |part| self.list_body(part).collect::<Vec<_>>();
        one.lines == other.lines || !body(one).is_empty() && body(one) == body(other)
    }

    /// Tasks may share headings and remarks, so it takes a checkbox or all of the text.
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
