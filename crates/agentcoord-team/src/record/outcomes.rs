//! Copies what has become of a run's tasks into its record, before the queue forgets it.

use std::collections::HashMap;

use agentcoord::backend::Store;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::task::{Task, TaskStatus};
use agentcoord::core::{limits, redact};
use agentcoord_git::{CommitId, Git};
use agentcoord_land::LandContext;
use serde_json::Value;

use super::{Entry, Outcome, Records, RunRecord};
use crate::agent::shorten_summary;
use crate::error::{Result, TeamError};
use crate::git::refs::MAX_RACES;
use crate::git::trailers::Trailers;
use crate::marks::Mark;
use crate::record::threads::Threads;
use crate::tasks::list_tasks;

/// The whole record is written again with each change, so it only has the end of a long summary.
const MAX_SUMMARY_BYTES: usize = 3_000;

impl RunRecord {
    /// Brings the entries up to date with the queue and with the trailers on `target`. Returns the run's tasks by mark.
    pub(crate) async fn copy_outcomes(
        &mut self,
        store: &Store,
        git: &Git,
        target: Option<&CommitId>,
    ) -> Result<HashMap<Mark, Task>> {
        let tasks = self.list_tasks(store).await?;
        let threads = Threads::list(store).await?;

        for entry in &mut self.entries {
            if let Some(task) = tasks.get(&entry.mark) {
                entry.copy_outcome(store, task).await?;
            }
            if !entry.is_done() {
                entry.add_answers(if self.is_pushed {
                    threads.read_masked_questions(store, &entry.mark).await?
                } else {
                    threads.read_questions(store, &entry.mark).await?
                });
            }
        }
        match target {
            Some(target) => self.follow_trailers(git, target)?,
            None => self.apply_feedback(None),
        }
        Ok(tasks)
    }

    /// Brings the entries up to date with the landings and drops in the history of `target`.
    pub(crate) fn follow_trailers(&mut self, git: &Git, target: &CommitId) -> Result<()> {
        let trailers = Trailers::scan(git, target)?;
        for entry in &mut self.entries {
            // After a squash, only the original commit still shows which changes were the task's own.
            if let Some(commit) = trailers.find(&entry.mark)
                && (entry.commit().is_none() || !trailers.is_squash(commit))
            {
                entry.follow_trailer(git, commit)?;
            }
        }
        self.apply_feedback(Some(&trailers));
        Ok(())
    }

    /// Reads the run's tasks from the queue, by mark.
    pub(crate) async fn list_tasks(&self, store: &Store) -> Result<HashMap<Mark, Task>> {
        let tasks = list_tasks(store, &[self.claim_tag()], &[]).await?;
        Ok(tasks.into_iter().map(|task| (Mark::of_task(&task), task)).collect())
    }
}

impl Entry {
    pub(crate) async fn copy_outcome(&mut self, store: &Store, task: &Task) -> Result<()> {
        self.id.clone_from(&task.key);
        if self.is_done() {
            return self.add_missing_details(store, task).await;
        }

        self.outcome = match task.status {
            TaskStatus::Completed => {
                let result = TaskResult::read(store, task).await?;
                self.landed_on = result.landed_on;
                Some(result.outcome)
            }
            TaskStatus::Cancelled => Some(Outcome::Cancelled),
            // A task that only died because its runners kept crashing hasn't failed, so it's still open.
            TaskStatus::Dead if task.crashes >= limits::MAX_CRASHES => None,
            TaskStatus::Failed | TaskStatus::Dead => {
                let reason = task.error.clone().unwrap_or_default();
                Some(Outcome::Failed { reason })
            }
            _ => None,
        };
        Ok(())
    }

    /// An entry's trailer may have been seen before its task was completed, but only the task's result has the summary,
    /// and the commit that it has landed on.
    async fn add_missing_details(&mut self, store: &Store, task: &Task) -> Result<()> {
        let Some(Outcome::Landed { commit, summary: None }) = self.outcome.clone() else {
            return Ok(());
        };
        if task.status != TaskStatus::Completed || self.landed_on.is_some() {
            return Ok(());
        }

        let result = TaskResult::read(store, task).await?;
        let Outcome::Landed {
            commit: original,
            summary,
        } = result.outcome
        else {
            return Ok(());
        };
        if original == commit {
            self.landed_on = result.landed_on;
        }
        self.outcome = Some(Outcome::Landed { commit, summary });
        Ok(())
    }

    /// Records the commit that has the entry's trailer, which is a copy if a reviewer has rewritten the branch.
    fn follow_trailer(&mut self, git: &Git, commit: &CommitId) -> Result<()> {
        if let (Some(start), Some(original)) = (&self.landed_on, self.commit())
            && original != commit
            && !is_still_start(git, start, original, commit)?
        {
            self.landed_on = None;
        }
        let summary = self.summary().map(str::to_owned);
        let commit = commit.clone();
        self.outcome = Some(Outcome::Landed { commit, summary });
        Ok(())
    }

    /// Returns what its agent said when it was done.
    pub(crate) fn summary(&self) -> Option<&str> {
        match &self.outcome {
            Some(Outcome::Landed { summary, .. }) => summary.as_deref(),
            Some(Outcome::Unchanged { reason }) => Some(reason),
            _ => None,
        }
    }
}

/// Returns whether work that went from `start` to `original` still begins there, now that it ends with `copy`.
///
/// It does after an amend or a squash, but a rebase puts other people's commits in between.
fn is_still_start(git: &Git, start: &CommitId, original: &CommitId, copy: &CommitId) -> Result<bool> {
    // These may have been garbage-collected, or never fetched.
    if git.find_commit(original.as_str())?.is_none() || git.find_commit(start.as_str())?.is_none() {
        return Ok(false);
    }
    Ok(git.is_ancestor(start, copy)? && git.rev_list(copy, [start])?.len() <= git.rev_list(original, [start])?.len())
}

/// What the result of a completed task says. It's stored as JSON: `{"commit": "…", "onto": "…", "summary": "…"}`.
struct TaskResult {
    outcome: Outcome,
    landed_on: Option<CommitId>,
}

impl TaskResult {
    async fn read(store: &Store, task: &Task) -> Result<Self> {
        let detail = store.tasks().show(&IdPrefix::from(&task.id)).await?;
        // Someone who completes a task by hand can give it any result, or none.
        let result: Value = serde_json::from_str(&detail.result.unwrap_or_default()).unwrap_or_default();
        let landed_on = result["onto"].as_str().and_then(|commit| CommitId::parse(commit).ok());
        let summary = result["summary"]
            .as_str()
            .map(|text| redact::secrets(&shorten_summary(text, MAX_SUMMARY_BYTES)).to_string());

        let outcome = match result["commit"].as_str().map(CommitId::parse) {
            Some(Ok(commit)) => Outcome::Landed { commit, summary },
            _ => {
                let reason = summary.unwrap_or_else(|| "it was marked as done".to_owned());
                Outcome::Unchanged { reason }
            }
        };
        Ok(Self { outcome, landed_on })
    }
}

impl Records<'_> {
    /// Changes a run on a person's behalf: copies the latest outcomes, applies `change`, and makes the queue match.
    pub(crate) async fn amend(
        self,
        context: LandContext<'_>,
        name: &str,
        target: Option<&CommitId>,
        change: impl Fn(&mut RunRecord) -> Result<()>,
    ) -> Result<RunRecord> {
        let store = context.invocation.store().await?;
        let mut tasks = HashMap::new();
        let apply = async |record: &mut RunRecord| {
            tasks = record.copy_outcomes(&store, self.0.git(), target).await?;
            change(record)
        };
        let record = self.update(name, apply).await?;

        record
            .queue_feedback(context.invocation.connection().await?, &tasks)
            .await?;
        Ok(record)
    }

    /// Changes the latest version of a record, and stores it if that makes a difference.
    pub(crate) async fn update(
        self,
        name: &str,
        mut change: impl AsyncFnMut(&mut RunRecord) -> Result<()>,
    ) -> Result<RunRecord> {
        for _ in 0..MAX_RACES {
            self.fetch()?;
            let stored = self
                .read(name)?
                .ok_or_else(|| TeamError::DamagedRecord(name.to_owned()))?;
            let mut record = stored.clone();
            change(&mut record).await?;

            if record == stored {
                return Ok(record);
            }
            match self.write(&mut record) {
                Err(TeamError::Overtaken) => {}
                result => return result.map(|()| record),
            }
        }
        Err(TeamError::Overtaken)
    }
}
