//! Gathers everything that a run's state depends on.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::PathBuf;

use agentcoord::backend::Store;
use agentcoord::core::task::Task;
use agentcoord_land::{LandContext, find_free_name};
use agentcoord_plan::{Part, PartKey};

use super::evidence::Evidence;
use super::last_stop::LastStop;
use super::standing::{RunStanding, read_local_standing, read_standing};
use super::tips::Tips;
use crate::error::Result;
use crate::git::refs::Refs;
use crate::marks::Mark;
use crate::plan::{SavedPlan, read_copy};
use crate::record::threads::{Question, Threads};
use crate::record::{Entry, RunRecord};

/// The facts are added in steps, so that a report can do without those that are unavailable.
#[derive(Debug, Default)]
pub(crate) struct RunFacts {
    /// The record with the latest outcomes, and with an entry for each task that was added by hand.
    pub(crate) record: RunRecord,
    pub(crate) last_stop: Option<LastStop>,
    pub(crate) dir: PathBuf,
    pub(crate) standing: RunStanding,
    /// The run's tasks by mark, if the queue could be read.
    pub(super) queue: Option<HashMap<Mark, Task>>,
    pub(super) open_questions: BTreeMap<Mark, Question>,
    pub(crate) tips: Tips,
    pub(super) evidence: Evidence,
    /// The entries whose items the person has taken out of the plan since the last start.
    pub(super) removed_items: BTreeSet<Mark>,
    /// The branch that the person has checked out.
    pub(super) checked_out: Option<String>,
    /// A name that the run's branch could be kept under.
    pub(super) spare_name: String,
    /// Whether `land` has pushed a branch of this name to a pull request.
    pub(super) has_had_pull_request: bool,
}

impl RunFacts {
    pub(crate) fn new(context: LandContext<'_>, record: RunRecord) -> Self {
        let dir = record.dir(context.checkout);
        Self {
            last_stop: LastStop::read(&dir, &record),
            standing: read_local_standing(context, &record),
            record,
            dir,
            ..Self::default()
        }
    }

    /// Adds what the backend knows. A task that was added by hand doesn't count if it was finished before `since`.
    pub(crate) async fn add_queue(&mut self, context: LandContext<'_>, since: u64) -> Result<()> {
        let store = context.invocation.store().await?;
        let tasks = self.record.copy_outcomes(&store, &context.checkout.git, None).await?;
        self.standing = read_standing(context, &self.record).await?;
        self.add_loose_tasks(&store, &tasks, since).await?;

        if tasks.values().any(|task| task.facts().is_waiting_for_answer()) {
            let threads = Threads::list(&store).await?;
            for (mark, _) in tasks.iter().filter(|(_, task)| task.facts().is_waiting_for_answer()) {
                if let Some(question) = threads.read_questions(&store, mark).await?.pop()
                    && question.answer.is_none()
                {
                    self.open_questions.insert(mark.clone(), question);
                }
            }
        }
        self.queue = Some(tasks);
        Ok(())
    }

    /// Adds the tasks that someone has given the run's tag.
    async fn add_loose_tasks(&mut self, store: &Store, tasks: &HashMap<Mark, Task>, since: u64) -> Result<()> {
        let mut tasks: Vec<(&Mark, &Task)> = tasks.iter().collect();
        tasks.sort_by_key(|(_, task)| task.seq);

        for (mark, task) in tasks {
            let was_reported = self
                .last_stop
                .as_ref()
                .is_some_and(|stop| stop.find_task(&task.key).is_some());
            let is_old = task.completed_at.is_some_and(|at| at < since) && !was_reported;
            // A task whose mark isn't its ID has come from a plan.
            if is_old || !mark.is_id_of(task) || self.record.list_all().any(|entry| entry.mark == *mark) {
                continue;
            }

            let mut entry = Entry::new(Part::named(PartKey::new(&task.key), &task.title), None);
            entry.mark = mark.clone();
            entry.copy_outcome(store, task).await?;
            self.record.entries.push(entry);
        }
        Ok(())
    }

    /// Adds what git shows. The `tips` must have been read after the queue, or a task that has just landed would look
    /// missing.
    pub(crate) fn add_evidence(&mut self, context: LandContext<'_>, tips: Tips) -> Result<()> {
        self.tips = tips;
        // A runner that was killed hasn't recorded its landings.
        if let Some(tip) = &self.tips.branch {
            self.record.follow_trailers(&context.checkout.git, tip)?;
        }
        self.evidence = Evidence::gather(&Refs::new(context), &self.record, &self.tips)?;
        Ok(())
    }

    /// Adds what the person's checkout has to do with a branch that may still land.
    pub(crate) fn add_checkout(&mut self, context: LandContext<'_>) -> Result<()> {
        let refs = Refs::new(context);
        let record = &self.record;
        self.checked_out = refs.git().current_branch()?;
        if self.tips.branch.is_none() {
            return Ok(());
        }
        self.spare_name = find_free_name(refs.git(), &format!("{}-earlier", record.target))?;
        self.has_had_pull_request = context.find_last_push(&record.target)?.is_some();

        // Another branch or worktree may have another plan at the same path.
        if let Some(copy) = read_copy(&context.checkout.root, record)
            && copy.digest != record.digest
            && let Some(saved) = SavedPlan::find(&refs, &self.dir, record)?
            && saved.copy == Some(refs.name_copy()?)
        {
            let planned = record
                .list_items()
                .filter(|entry| saved.file.find(&entry.part).is_some());
            let removed = planned.filter(|entry| {
                copy.find(&entry.part).is_none() && copy.read_boxes(&entry.part, Some(&saved.file)).is_none()
            });
            self.removed_items = removed.map(|entry| entry.mark.clone()).collect();
        }
        Ok(())
    }
}
