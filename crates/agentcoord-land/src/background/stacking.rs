//! Keeps a branch from landing the handed-off commits that it was started on.
//!
//! Otherwise a branch on top of one that failed would land the failed commits too, and complete only its own task.

use agentcoord::core::ids::Id;
use agentcoord_git::{Checkout, CommitId, Git};

use crate::error::{LandError, Result};
use crate::history::{LandedCommits, Series, was_rewritten};
use crate::queue::{Entry, Handoff, Queue};
use crate::target::Target;

/// How many handoffs are remembered whose commits never landed.
const MAX_ABANDONED: usize = 50;

/// How a branch relates to the handoffs whose commits have yet to land.
#[derive(Debug)]
pub struct Foundation {
    target: Target,
    unlanded: Vec<Unlanded>,
}

#[derive(Debug)]
struct Unlanded {
    handoff: Handoff,
    /// Whether its carrier has no outcome yet.
    is_queued: bool,
    /// Whether the branch contains its commits.
    is_below: bool,
    /// Whether it failed on this very branch, which still has that work.
    is_continued: bool,
}

impl Unlanded {
    /// Returns whether a landing of the branch for `task` is the next attempt at these commits.
    fn is_fixed_by(&self, task: Option<&str>) -> bool {
        let is_for_task = match self.handoff.task_key() {
            Some(key) => task.is_some_and(|task| key.starts_with(task)),
            None => self.is_below,
        };
        !self.is_queued && (self.is_continued || is_for_task)
    }
}

impl Foundation {
    /// Looks at `branch`, which is at `tip`, and forgets the handoffs that no longer matter.
    pub fn find(checkout: &Checkout, queue: &Queue, target: &Target, branch: &str, tip: &CommitId) -> Result<Self> {
        let git = &checkout.git;
        let handoffs = queue.handoffs()?;
        if handoffs.is_empty() {
            return Ok(Self {
                target: target.clone(),
                unlanded: Vec::new(),
            });
        }

        let entries = queue.entries()?;
        let find_entry = |id: &Id| entries.iter().find(|entry| entry.id == *id);
        let records = LandedCommits::load(git)?;
        let targets = target.tips(git)?;

        let mut unlanded = Vec::new();
        let mut settled = Vec::new();
        for handoff in handoffs {
            let is_queued = find_entry(&handoff.carrier).is_some_and(|entry| entry.outcome.is_none());
            let is_heard = find_entry(&handoff.id).is_none_or(|entry| entry.is_reported);

            if is_landed_or_gone(git, &records, &handoff.tip, &targets)? {
                if is_heard && !is_queued {
                    settled.push(handoff.id);
                }
                continue;
            }

            let is_below = git.is_ancestor(&handoff.tip, tip)?;
            let is_continued = !is_queued
                && handoff.branch == branch
                && (is_below || was_rewritten(checkout, branch, &handoff.tip, &targets[0])?);
            unlanded.push(Unlanded {
                handoff,
                is_queued,
                is_below,
                is_continued,
            });
        }

        let is_abandoned =
            |one: &&Unlanded| !one.is_queued && find_entry(&one.handoff.id).is_none_or(|entry| entry.is_reported);
        let oldest = unlanded.iter().rev().filter(is_abandoned).skip(MAX_ABANDONED);
        settled.extend(oldest.map(|one| one.handoff.id.clone()));

        // Without its handoff, a failed entry would pass its task on to the branch's next landing.
        for id in &settled {
            queue.update_entry(id, |entry| entry.options.task = None)?;
        }
        queue.update_handoffs(|handoffs| handoffs.retain(|handoff| !settled.contains(&handoff.id)))?;

        Ok(Self {
            target: target.clone(),
            unlanded,
        })
    }

    /// Returns whether every handoff has landed.
    pub fn is_empty(&self) -> bool {
        self.unlanded.is_empty()
    }

    /// Returns whether the branch contains commits that are still in the queue.
    pub fn is_stacked(&self) -> bool {
        self.unlanded.iter().any(|one| one.is_below && one.is_queued)
    }

    /// Finds the task among those `claimed` that failed to land from this branch.
    pub fn find_continued_task(&self, claimed: &[String]) -> Option<String> {
        let continued = self.unlanded.iter().rev().filter(|one| one.is_continued);
        let mut tasks = continued.filter_map(|one| one.handoff.task_key());
        tasks
            .find(|key| claimed.iter().any(|task| task == key))
            .map(str::to_owned)
    }

    /// Picks the task that the branch is for, if only one of those `claimed` can be it. A task that has come back from a
    /// failed landing counts only if the branch has its commits, and the agent has no other.
    pub fn find_only_task(&self, claimed: &[String]) -> Option<String> {
        let handoffs_of = |task: &str| {
            let task = task.to_owned();
            self.unlanded
                .iter()
                .filter(move |one| one.handoff.task_key() == Some(&task))
        };
        let fresh: Vec<&String> = claimed
            .iter()
            .filter(|task| handoffs_of(task).next().is_none())
            .collect();

        match (fresh.as_slice(), claimed) {
            ([task], _) => Some((*task).clone()),
            ([], [task]) if handoffs_of(task).any(|one| one.is_below) => Some(task.clone()),
            _ => None,
        }
    }

    /// Fails if landing the branch for `task` would bring along another task's commits, which have failed to land.
    pub fn ensure_sound(&self, task: Option<&str>) -> Result<()> {
        let is_failed = |one: &&Unlanded| one.is_below && !one.is_queued && !one.is_fixed_by(task);

        match self.unlanded.iter().find(is_failed) {
            Some(one) => Err(stacked_error(&one.handoff, &self.target)),
            None => Ok(()),
        }
    }

    /// Makes an entry responsible for the failed commits that it fixes.
    pub fn take_over(&self, queue: &Queue, entry: &Entry) -> Result<()> {
        let task = entry.options.task.as_deref();
        let fixed = self.unlanded.iter().filter(|one| one.is_fixed_by(task));
        let fixed: Vec<&Id> = fixed.map(|one| &one.handoff.id).collect();
        if fixed.is_empty() {
            return Ok(());
        }

        queue.update_handoffs(|handoffs| {
            for handoff in handoffs.iter_mut().filter(|handoff| fixed.contains(&&handoff.id)) {
                handoff.carrier = entry.id.clone();
                handoff.branch.clone_from(&entry.branch);
            }
        })
    }
}

/// Lists the handoffs whose commits are below an entry's, and that another entry has to land.
pub(crate) fn find_bases(git: &Git, queue: &Queue, entry: &Entry) -> Result<Vec<Handoff>> {
    let mut bases = Vec::new();

    for handoff in queue.handoffs()? {
        if handoff.carrier != entry.id
            && git.find_commit(handoff.tip.as_str())?.is_some()
            && git.is_ancestor(&handoff.tip, &entry.tip)?
        {
            bases.push(handoff);
        }
    }
    Ok(bases)
}

/// Fails if the series that an entry is about to land has commits that another entry is responsible for.
pub(crate) fn ensure_own_commits(queue: &Queue, entry: &Entry, series: &Series) -> Result<()> {
    let is_foreign = |handoff: &Handoff| handoff.carrier != entry.id && series.ids().any(|id| *id == handoff.tip);

    match queue.handoffs()?.into_iter().find(is_foreign) {
        Some(handoff) => Err(stacked_error(&handoff, &entry.target)),
        None => Ok(()),
    }
}

fn is_landed_or_gone(git: &Git, records: &LandedCommits, commit: &CommitId, targets: &[CommitId]) -> Result<bool> {
    if git.find_commit(commit.as_str())?.is_none() {
        return Ok(true);
    }

    for target in targets {
        if records.find_landed(git, commit, target)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn stacked_error(handoff: &Handoff, target: &Target) -> LandError {
    LandError::StackedOnUnlanded {
        branch: handoff.branch.clone(),
        tip: handoff.tip.clone(),
        task: handoff.task_key().map(str::to_owned),
        onto: target.branch.clone(),
    }
}
