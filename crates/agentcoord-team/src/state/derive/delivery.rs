//! Decides whether a run has been merged, and where that leaves each task's work.

use crate::marks::Mark;
use crate::state::evidence::{BaseEvidence, Content, History, Presence, Proof, Witnesses};
use crate::state::facts::RunFacts;
use crate::state::run::Delivery;

/// A run, compared with the copy of its base that has the most of it.
pub(super) struct Comparison<'a> {
    facts: &'a RunFacts,
    pub(super) base: &'a BaseEvidence,
    pub(super) delivery: Delivery,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(facts: &'a RunFacts) -> Self {
        let local = Self::with(facts, &facts.evidence.on_base);
        let Some(fetched) = &facts.evidence.on_fetched_base else {
            return local;
        };

        let fetched = Self::with(facts, fetched);
        let has_more = match (local.delivery, fetched.delivery) {
            (Delivery::Merged, _) | (Delivery::Unclear, Delivery::Unclear) => false,
            (_, delivery) => matches!(delivery, Delivery::Merged | Delivery::Unclear),
        };
        if has_more {
            let delivery = Delivery::Unpulled;
            return Self { delivery, ..fetched };
        }
        local
    }

    fn with(facts: &'a RunFacts, base: &'a BaseEvidence) -> Self {
        let delivery = Delivery::Direct;
        let mut comparison = Self { facts, base, delivery };
        if facts.record.base.is_some() {
            comparison.delivery = comparison.judge_run();
        }
        comparison
    }

    fn judge_run(&self) -> Delivery {
        let has_arrived = |mark: &&Mark| self.is_in_history(mark) || self.judge_on_base(mark) == Presence::Present;
        let all = self.list_work();
        let arrived: Vec<&Mark> = all.iter().copied().filter(has_arrived).collect();

        if self.base.has_recorded_end {
            return Delivery::Merged;
        }
        // The branch has nothing more to give.
        if !self.has_branch() || self.base.proof == Proof::Complete {
            return if !arrived.is_empty() {
                Delivery::Merged
            } else if all
                .iter()
                .any(|mark| self.judge_on_base(mark) == Presence::ChangedByHand)
            {
                // Git knows that a branch is merged even if it can't recognize its tasks.
                if self.has_branch() {
                    Delivery::Merged
                } else {
                    Delivery::Unclear
                }
            } else if all.is_empty() || self.has_branch() {
                Delivery::Empty
            } else {
                Delivery::Deleted
            };
        }

        // A branch that has grown since it was merged shares its commits with the base. A review makes copies of them.
        let is_copied = |mark: &Mark| arrived.contains(&mark) && !self.base.shared.contains(mark);
        let is_proven = |mark: &Mark| is_copied(mark) && (self.is_in_history(mark) || self.base.proof == Proof::Squash);
        let mut wanted = all
            .iter()
            .filter(|mark| self.judge_on_branch(mark) != Presence::Removed)
            .peekable();

        if wanted.peek().is_some() && wanted.all(|mark| is_proven(mark)) {
            Delivery::Merged
        } else if self.base.proof != Proof::None || all.iter().any(|mark| is_copied(mark)) {
            Delivery::Unclear
        } else {
            Delivery::Unmerged
        }
    }

    /// Returns whether a task's work is still present, and whether the base has it.
    pub(super) fn judge_task(&self, mark: &Mark) -> (Presence, bool) {
        let on_branch = self.judge_on_branch(mark);
        if !self.base.tasks.contains_key(mark) {
            return (on_branch, self.delivery == Delivery::Merged);
        }
        let on_base = self.judge_on_base(mark);
        let is_merged = on_base == Presence::Present && self.delivery != Delivery::Unpulled;

        let presence = match self.delivery {
            Delivery::Merged => on_base,
            _ if !self.has_branch() => on_base,
            // Landing the branch would take shared work off the base again, but not a copy.
            _ if is_merged && !self.base.shared.contains(mark) => Presence::Present,
            _ => on_branch,
        };
        (presence, is_merged && presence == Presence::Present)
    }

    /// Returns whether the run seems to have been merged without the work that its branch has for a task.
    pub(super) fn is_left_behind(&self, mark: &Mark) -> bool {
        matches!(self.delivery, Delivery::Unpulled | Delivery::Unclear)
            && self.base.tasks.contains_key(mark)
            && self.judge_on_base(mark) != Presence::Present
    }

    /// Returns whether the remote's copy of the base has the run, as opposed to only the local one.
    pub(super) fn is_merged_on_remote(&self) -> bool {
        let evidence = &self.facts.evidence;
        let remote = Self::with(
            self.facts,
            evidence.on_fetched_base.as_ref().unwrap_or(&evidence.on_base),
        );
        matches!(remote.delivery, Delivery::Merged | Delivery::Unclear)
    }

    /// Returns whether the run has been merged with changes that its branch lacks.
    pub(super) fn is_superseded(&self) -> bool {
        let differs = |mark: &&Mark| {
            self.judge_on_branch(mark) != Presence::Removed && self.base.tasks[*mark].content != Content::All
        };
        matches!(self.delivery, Delivery::Merged | Delivery::Unpulled)
            && self.base.proof != Proof::Complete
            && self.list_work().iter().any(differs)
    }

    fn judge_on_branch(&self, mark: &Mark) -> Presence {
        let witnesses = self.facts.evidence.on_branch.get(mark);
        witnesses.map_or(Presence::Present, |witnesses| witnesses.judge())
    }

    /// A squash may leave no trace of a task in the base's history. Then proof for the whole branch stands in for that.
    fn judge_on_base(&self, mark: &Mark) -> Presence {
        let witnesses = self.base.tasks[mark];
        if witnesses.history != History::Absent || witnesses.content == Content::All {
            return witnesses.judge();
        }

        let history = match (self.base.proof, self.judge_on_branch(mark)) {
            (Proof::Complete, Presence::Present) => History::There,
            (Proof::Complete, on_branch) if self.has_branch() => return on_branch,
            (Proof::Squash, Presence::Present) if witnesses.content != Content::None => History::There,
            _ => History::Absent,
        };
        Witnesses { history, ..witnesses }.judge()
    }

    /// Lists the tasks by which the run can be recognized. A revert only takes away what the base never had.
    fn list_work(&self) -> Vec<&'a Mark> {
        let entries = self.facts.record.entries.iter().filter(|entry| !entry.is_revert());
        let marks = entries.map(|entry| &entry.mark);
        marks.filter(|mark| self.base.tasks.contains_key(mark)).collect()
    }

    fn is_in_history(&self, mark: &Mark) -> bool {
        self.base.tasks[mark].history != History::Absent
    }

    fn has_branch(&self) -> bool {
        self.facts.tips.branch.is_some()
    }
}
