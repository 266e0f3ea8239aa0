//! Derives a run's state from the facts. [`derive()`] is a pure function, so each rule is tested by a row in a table.

mod delivery;
mod next;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use agentcoord::core::redact;
use agentcoord::core::task::TaskStatus;
use agentcoord_plan::PartKey;

use self::delivery::Comparison;
use self::next::choose_next_step;
use super::evidence::Presence;
use super::facts::RunFacts;
use super::left_out::list_left_out;
use super::run::{Delivery, RunState};
use super::task::{Fate, RunTask};
use crate::event::TaskName;
use crate::record::{Entry, Outcome};
use crate::tasks::{is_waiting_for_others, list_awaited_marks};

pub(crate) fn derive(facts: &RunFacts) -> RunState {
    let record = &facts.record;
    let comparison = Comparison::new(facts);
    let delivery = comparison.delivery;
    let is_pending = matches!(delivery, Delivery::Unmerged | Delivery::Unclear);
    let stop = facts.last_stop.clone().unwrap_or_default();

    let mut tasks = Vec::new();
    let mut earlier = Vec::new();
    let stranded = facts.list_stranded();
    for entry in record.entries.iter().filter(|entry| entry.is_reported()) {
        let list = if entry.is_earlier { &mut earlier } else { &mut tasks };
        list.push(facts.describe_task(entry, &comparison, &stranded));
    }
    // These were added by hand, and have been pruned from the queue since.
    let is_forgotten = |task: &RunTask| record.list_all().all(|entry| entry.id != task.name.id);
    tasks.extend(stop.tasks.into_iter().filter(is_forgotten));

    let repeats = record
        .list_items()
        .filter(|entry| entry.repeats.is_some() && !entry.is_earlier && record.find_dropped(entry).is_none());
    let mut state = RunState {
        target: record.target.clone(),
        base: record.base.clone(),
        delivery,
        pull_request: if comparison.is_merged_on_remote() {
            None
        } else {
            facts.tips.pull_request.as_ref().map(|request| request.link.clone())
        },
        next: None,
        had_ended: false,
        unplanned: if is_pending {
            facts.list_unplanned(&tasks)
        } else {
            Vec::new()
        },
        unmerged_commits: match delivery {
            Delivery::Merged | Delivery::Unpulled => comparison.base.unmerged_commits.clone(),
            _ => Vec::new(),
        },
        tasks,
        left_out: list_left_out(record),
        earlier,
        done_earlier: stop.done_earlier,
        done_again: repeats.map(|entry| entry.part.title.clone()).collect(),
        abandoned: Vec::new(),
        stopped: stop.stopped,
        retired_agents: stop.retired_agents,
        gaps: stop.gaps,
        cost: record.read_cost(stop.cost),
        changes: None,
        finished_at: facts.last_stop.as_ref().map(|stop| stop.finished_at),
        standing: facts.standing.clone(),
        dir: facts.dir.clone(),
        tip: facts.tips.branch.clone(),
        land_command: None,
        needs_pull_request: delivery == Delivery::Unclear && facts.has_had_pull_request,
        pull_command: facts.to_pull_base(),
        awaits_review: delivery == Delivery::Unpulled || (is_pending && facts.tips.has_local_branch),
        is_superseded: comparison.is_superseded(),
    };
    state.awaits_review |= state.pull_request.is_some() || state.list_merged_drops().next().is_some();
    (state.next, state.land_command) = choose_next_step(facts, &state);
    state
}

impl RunFacts {
    fn describe_task(&self, entry: &Entry, comparison: &Comparison<'_>, stranded: &BTreeSet<&PartKey>) -> RunTask {
        let record = &self.record;
        let (presence, is_merged) = comparison.judge_task(&entry.mark);
        let fate = match entry.outcome.clone() {
            Some(Outcome::Landed { commit, .. }) if presence == Presence::Present => Fate::Landed { commit },
            Some(Outcome::Landed { commit, .. }) => Fate::Missing {
                commit,
                is_changed_by_hand: presence == Presence::ChangedByHand,
            },
            Some(Outcome::Unchanged { reason }) => Fate::Unchanged { reason },
            Some(Outcome::Failed { reason }) => Fate::Failed { reason },
            Some(Outcome::Cancelled) => Fate::Cancelled {
                is_dropped: record.find_dropped(entry).is_some(),
            },
            None if stranded.contains(&entry.part.key) => Fate::Blocked,
            None => self.find_open_fate(entry),
        };

        let mut task = RunTask::new(entry, fate);
        if entry.about().is_some() {
            let origin = record.find_current(&record.find_origin(entry).mark);
            task.follow_up_of = origin.map(|origin| origin.id.clone()).filter(|id| *id != entry.id);
        }
        if matches!(task.fate, Fate::Landed { .. }) {
            task.is_merged = is_merged;
            task.is_left_behind = comparison.is_left_behind(&entry.mark);
            task.built_on_dropped = self.list_dropped_foundations(entry);
        } else if let (Fate::Cancelled { .. }, Some(old)) = (&task.fate, record.find_dropped(entry)) {
            if self.evidence.on_base.dropped.contains(&old.mark) {
                task.is_merged = true;
                task.dropped_commit = old.commit().cloned();
            }
        } else if entry.outcome.is_none() {
            task.queued = self
                .queue
                .as_ref()
                .and_then(|queue| queue.get(&entry.mark))
                .cloned()
                .map(Box::new);
        }
        task
    }

    /// Finds out what a task without an outcome is waiting for.
    fn find_open_fate(&self, entry: &Entry) -> Fate {
        let Some(queue) = &self.queue else {
            return Fate::Unfinished;
        };
        let task = match queue.get(&entry.mark) {
            Some(task) => task,
            // The record is written first, so its task is yet to be queued.
            None if entry.request.is_some() || (self.standing.is_running && self.last_stop.is_none()) => {
                return Fate::Unfinished;
            }
            None => return Fate::Lost,
        };

        if (task.status == TaskStatus::Blocked && task.facts().hold().is_none())
            || is_waiting_for_others(task, queue.values())
        {
            return Fate::Blocked;
        }
        match self.open_questions.get(&entry.mark) {
            Some(question) => Fate::Asking {
                question: redact::secrets(&question.text).to_string(),
                thread: question.thread.clone(),
            },
            None => Fate::Unfinished,
        }
    }

    /// Lists the parts that won't be done and are gone from the queue, and those that can't be queued as a result.
    fn list_stranded(&self) -> BTreeSet<&PartKey> {
        let mut stranded = BTreeSet::new();
        let Some(queue) = &self.queue else { return stranded };
        loop {
            let known = stranded.len();
            for entry in &self.record.entries {
                let is_hopeless = entry.outcome.is_some() || entry.part.after.iter().any(|key| stranded.contains(key));
                if is_hopeless && !entry.is_done() && !queue.contains_key(&entry.mark) {
                    stranded.insert(&entry.part.key);
                }
            }
            if stranded.len() == known {
                return stranded;
            }
        }
    }

    /// Lists the titles of the dropped tasks that an entry comes after in the plan, or that its agent has waited for.
    fn list_dropped_foundations(&self, entry: &Entry) -> Vec<String> {
        let task = self.queue.as_ref().and_then(|queue| queue.get(&entry.mark));
        let awaited: Vec<_> = task.into_iter().flat_map(list_awaited_marks).collect();

        let cancelled = self
            .record
            .entries
            .iter()
            .filter(|one| one.outcome == Some(Outcome::Cancelled));
        let dropped = cancelled
            .filter(|one| !one.is_earlier)
            .filter_map(|one| self.record.find_dropped(one));
        dropped
            .filter(|old| entry.part.after.contains(&old.part.key) || awaited.contains(&old.mark))
            .map(|old| old.part.title.clone())
            .collect()
    }

    fn list_unplanned(&self, tasks: &[RunTask]) -> Vec<TaskName> {
        let record = &self.record;
        let retired = record
            .retired
            .iter()
            .filter(|old| self.evidence.leftovers.contains(&old.mark));
        // Work that's being done again is listed already. A label wouldn't show that, since every plan has a `T1`.
        let wanted = || record.list_items().filter(|new| new.outcome.is_none() || new.is_done());
        let is_redone = |old: &Entry| wanted().any(|new| new.part.title == old.part.title);
        let retired = retired.filter(|old| !is_redone(old));

        let landed = tasks
            .iter()
            .filter(|task| matches!(task.fate, Fate::Landed { .. }) && !task.is_merged);
        let current = landed.filter(|task| self.removed_items.contains(&task.mark));
        retired
            .map(TaskName::from)
            .chain(current.map(|task| task.name.clone()))
            .collect()
    }
}
