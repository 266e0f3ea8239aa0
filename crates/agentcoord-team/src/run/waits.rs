//! Holds a task back until the tasks that its agent has asked to wait for are done.
//!
//! A task's dependencies are fixed, so it's snoozed instead, with a tag for each of the others. Any runner can wake it.

use std::collections::BTreeSet;

use agentcoord::CoordinationClient;
use agentcoord::core::limits;
use agentcoord::core::op::Actor;
use agentcoord::core::task::facts::run::{WAITING_FOR_TASKS, is_wait_tag, wait_tag};
use agentcoord::core::task::{EditTask, Task, TaskReason, TaskStatus, WakeTask};
use agentcoord_plan::TaskLabel;

use crate::error::Result;
use crate::marks::Mark;
use crate::record::EntryKind;
use crate::run::questions::MAX_WAIT;
use crate::run::{Release, Run};
use crate::tasks::{drop_superseded, is_open, list_awaited_marks, waits_for};

/// Returns the way to end the claim on a task that's waiting for others.
pub(crate) fn until_others_are_done() -> Release {
    Release::Snooze(MAX_WAIT, WAITING_FOR_TASKS.to_owned(), TaskReason::AwaitingTasks)
}

/// Finds the tasks that an agent's closing line names by their IDs or labels, as in `T1/T2` or `Task 2, Task 3`.
pub(crate) fn find_named(line: &str, mut tasks: Vec<Task>) -> Vec<Task> {
    // A label such as `Task 2` has a space, so the phrases between commas are candidates as well as single words.
    let phrases = line.split(',');
    let words = line.split([',', ' ', '/', '&']);
    let names: Vec<&str> = phrases
        .chain(words)
        .map(|name| name.trim_matches(|letter: char| !letter.is_alphanumeric()))
        .collect();
    let labels: Vec<TaskLabel> = names.iter().filter_map(|name| TaskLabel::parse(name)).collect();

    let mut labelled = Vec::new();
    for label in labels {
        let mut candidates: Vec<Task> = tasks.iter().filter(|task| label.starts(&task.title)).cloned().collect();
        drop_superseded(&mut candidates);
        labelled.extend(candidates.into_iter().map(|task| task.key));
    }

    tasks.retain(|task| names.contains(&task.key.as_str()) || labelled.contains(&task.key));
    tasks.sort_by_key(|task| task.seq);
    tasks
}

impl Run {
    /// Lists the tasks that a task's agent has waited for, or is still waiting for.
    pub(crate) async fn list_awaited(&self, task: &Task) -> Result<Vec<Task>> {
        if list_awaited_marks(task).next().is_none() {
            return Ok(Vec::new());
        }
        let mut tasks = self.list_tasks(&[]).await?;
        tasks.retain(|other| waits_for(task, other));
        Ok(tasks)
    }

    /// Returns whether all that a task has waited for is done, rather than cancelled or edited out of the plan.
    pub(crate) async fn is_wait_fulfilled(&self, task: &Task) -> Result<bool> {
        let record = &self.baseline.record;
        let tasks = self.list_awaited(task).await?;

        let completed = tasks.iter().filter(|other| other.status == TaskStatus::Completed);
        let recorded = record
            .entries
            .iter()
            .chain(&record.retired)
            .filter(|entry| entry.is_done());
        let done: BTreeSet<Mark> = completed
            .map(Mark::of_task)
            .chain(recorded.map(|entry| entry.mark.clone()))
            .collect();
        Ok(list_awaited_marks(task).all(|mark| done.contains(&mark)))
    }

    /// Makes a task wait for `others`, and returns whether it can. It can't if they're waiting for it.
    pub(crate) async fn start_waiting(&self, task: &Task, others: &[Task]) -> Result<bool> {
        // Tagging it first shows the cycle to at least one of two agents that ask at once.
        self.tag_awaited(task, others).await?;
        // Every other task waits for the one that merges the base, so that one can never wait for them.
        let is_catch_up = self.baseline.record.kind_of(&Mark::of_task(task)) == EntryKind::CatchUp;
        let has_cycle = is_catch_up || self.leads_to(task, others).await?;
        if has_cycle {
            self.tag_awaited(task, &[]).await?;
        }
        Ok(!has_cycle)
    }

    /// Replaces the tags that say which tasks `task` is waiting for.
    ///
    /// A task can only have so many tags. If there's no room for all of `others`, the open ones come first, starting
    /// with the latest, which is likely to finish last. If the task is woken too early, its agent can ask again.
    async fn tag_awaited(&self, task: &Task, others: &[Task]) -> Result<()> {
        let kept = task.tags.iter().filter(|tag| !is_wait_tag(tag)).cloned();
        let (open, done): (Vec<&Task>, Vec<&Task>) = others.iter().rev().partition(|other| is_open(other));
        let new = open
            .into_iter()
            .chain(done)
            .map(|other| wait_tag(Mark::of_task(other).as_str()));
        let tags: BTreeSet<String> = kept.chain(new).take(limits::TAGS).collect();

        let request = EditTask::new(task.id.clone()).tags(tags.into_iter().collect());
        self.connection.run(&Actor::System, request).await?;
        Ok(())
    }

    /// Returns whether any of `others` waits for `goal`, directly or not, by the plan or by its agent's choice.
    async fn leads_to(&self, goal: &Task, others: &[Task]) -> Result<bool> {
        let store = self.connection.store().await?;
        let tasks = self.list_tasks(&[]).await?;
        let mut pending: Vec<String> = others.iter().map(|other| other.key.clone()).collect();
        let mut seen = BTreeSet::new();

        while let Some(key) = pending.pop() {
            // A finished task waits for nothing.
            let Some(task) = tasks.iter().find(|task| task.key == key && is_open(task)) else {
                continue;
            };
            if !seen.insert(key) {
                continue;
            }
            let awaited = tasks.iter().filter(|other| waits_for(task, other));
            pending.extend(awaited.map(|other| other.key.clone()));
            if task.status == TaskStatus::Blocked {
                pending.extend(store.dependencies(&task.key).await?.into_iter().map(|other| other.key));
            }
        }
        Ok(seen.contains(&goal.key))
    }

    /// Wakes the tasks that have nothing left to wait for.
    pub(crate) async fn wake_waiting(&self, client: &CoordinationClient) -> Result<()> {
        for task in self.list_tasks(&[TaskStatus::Scheduled]).await? {
            if task.facts().is_waiting_for_tasks() && !self.list_awaited(&task).await?.iter().any(is_open) {
                client.run(WakeTask { key: task.key }).await?;
            }
        }
        Ok(())
    }
}
