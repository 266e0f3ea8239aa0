//! Lists what a start does about work that was finished before, so that the person can overrule it.

use agentcoord_plan::{PartKey, Ruling};
use serde::Serialize;

use super::decision::{Decision, Verdict};
use crate::team::Team;

/// An open part of the plan that a finished task has been about.
#[derive(Clone, Debug, Serialize)]
pub struct EarlierWork {
    /// What it's called today.
    pub title: String,
    /// What the finished task was called, if that's different.
    pub earlier_title: Option<String>,
    /// What happens to it.
    pub treatment: Treatment,
    /// The part, and what the person could rule instead.
    #[serde(skip)]
    alternative: Option<(PartKey, Ruling)>,
}

/// What happens to a part that a finished task has been about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Treatment {
    /// It counts as done.
    DoneEarlier,
    /// It stays cancelled.
    Cancelled,
    /// It gets a new task.
    DoneAgain,
    /// It was cancelled, but gets a new task.
    Revived,
}

impl EarlierWork {
    /// Returns whether the person has a choice. Work that the run's branch won't have can't count as done.
    pub fn can_be_overruled(&self) -> bool {
        self.alternative.is_some()
    }
}

impl Team {
    /// Has finished work done again after all, or takes it as done instead.
    pub fn overrule(&mut self, work: &EarlierWork) {
        self.overrulings.extend(work.alternative.clone());
    }
}

/// Lists it in the order of the plan.
pub(super) fn list_earlier_work(decision: &Decision<'_>, starts_over: bool) -> Vec<EarlierWork> {
    let mut list = Vec::new();
    for &(part, verdict) in decision.verdicts.iter().filter(|(part, _)| !part.is_ticked) {
        let (old, treatment, alternative) = match verdict {
            Verdict::Keep(old) | Verdict::Accept(old) if old.is_finished() => {
                let treatment = if old.is_done() {
                    Treatment::DoneEarlier
                } else {
                    Treatment::Cancelled
                };
                (old, treatment, Some(Ruling::Again(old.part.key.clone())))
            }
            Verdict::Redo(old) if old.is_finished() => {
                let is_there = !starts_over && !decision.missing.contains(&old);
                let treatment = if old.is_done() {
                    Treatment::DoneAgain
                } else {
                    Treatment::Revived
                };
                (old, treatment, is_there.then(|| Ruling::Same(old.part.key.clone())))
            }
            _ => continue,
        };
        list.push(EarlierWork {
            title: part.title.clone(),
            earlier_title: (old.part.bare_title() != part.bare_title()).then(|| old.part.title.clone()),
            treatment,
            alternative: alternative.map(|ruling| (part.key.clone(), ruling)),
        });
    }
    list
}
