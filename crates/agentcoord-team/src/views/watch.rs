//! Reads runs for the views. This never fetches.

use std::cmp::Reverse;

use agentcoord::core::task::Task;
use agentcoord_git::branch_ref;
use agentcoord_land::LandContext;

use super::details::Measurer;
use crate::error::Result;
use crate::git::refs::Refs;
use crate::marks::Mark;
use crate::record::{Records, RunRecord};
use crate::state::standing::read_standing;
use crate::state::{EvidenceCache, LastStop, RunFacts, RunState, derive};

/// Reads runs repeatedly, and only asks git about what has changed.
#[derive(Debug, Default)]
pub struct RunWatch {
    cache: EvidenceCache,
    measurer: Measurer,
}

/// How recently a run was active, from least to most recent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Recency {
    StoppedAt(u64),
    /// It has unfinished work but no summary, so there's no telling when it stopped.
    Killed,
    Running,
}

/// Reads the run that lands its tasks on `branch`, without sizes, logs or unlanded work.
pub async fn read_brief_state(context: LandContext<'_>, branch: &str) -> Result<Option<RunState>> {
    match Records(&Refs::new(context)).find(branch)? {
        Some(record) => Ok(Some(RunWatch::default().read_briefly(context, record).await?.1)),
        None => Ok(None),
    }
}

/// Lists the runs that have work waiting for a review, newest first. Like [`read_brief_state`], it leaves out details.
pub async fn list_waiting_runs(context: LandContext<'_>) -> Result<Vec<RunState>> {
    let mut runs = Vec::new();
    for record in Records(&Refs::new(context)).list()? {
        if record.merged_at.is_none() && context.checkout.git.find_commit(&branch_ref(&record.target))?.is_some() {
            runs.push(RunWatch::default().read_briefly(context, record).await?.1);
        }
    }
    runs.retain(|run| run.awaits_review);
    runs.sort_by_key(|run| Reverse(run.finished_at));
    Ok(runs)
}

impl RunWatch {
    /// Reads the run that lands its tasks on `branch`.
    pub async fn read_run(&mut self, context: LandContext<'_>, branch: &str) -> Result<Option<RunState>> {
        match Records(&Refs::new(context)).find(branch)? {
            Some(record) => self.read(context, record).await.map(Some),
            None => Ok(None),
        }
    }

    /// Reads the latest run of a plan if it has this task, along with the task's position among its tasks.
    ///
    /// For work that has been dropped, that's the position of the cancelled task that stands for it.
    pub async fn read_run_of(&mut self, context: LandContext<'_>, task: &Task) -> Result<Option<(RunState, usize)>> {
        let mark = Mark::of_task(task);
        let Some(record) = Records(&Refs::new(context)).find_by_mark(&mark)? else {
            return Ok(None);
        };
        let Some(current) = record.find_current(&mark).map(|entry| entry.mark.clone()) else {
            return Ok(None);
        };

        let run = self.read(context, record).await?;
        let position = run.tasks.iter().position(|task| task.mark == current);
        Ok(position.map(|position| (run, position)))
    }

    /// Reads the runs that are in progress, and then those that have stopped on this machine, latest first.
    pub async fn read_latest_runs(&mut self, context: LandContext<'_>, max_runs: usize) -> Result<Vec<RunState>> {
        let mut records = Vec::new();
        for record in Records(&Refs::new(context)).list()? {
            let standing = read_standing(context, &record).await?;
            let recency = match LastStop::read(&record.dir(context.checkout), &record) {
                _ if standing.is_running => Recency::Running,
                Some(stop) => Recency::StoppedAt(stop.finished_at),
                None if standing.unfinished > 0 => Recency::Killed,
                None => continue,
            };
            records.push((recency, record));
        }
        records.sort_by_key(|(recency, _)| Reverse(*recency));

        let mut runs = Vec::new();
        for (_, record) in records.into_iter().take(max_runs) {
            runs.push(self.read_briefly(context, record).await?.1);
        }
        Ok(runs)
    }

    async fn read(&mut self, context: LandContext<'_>, record: RunRecord) -> Result<RunState> {
        let (facts, mut state) = self.read_briefly(context, record).await?;
        self.measurer.add_details(context, &facts, &mut state);
        Ok(state)
    }

    async fn read_briefly(&mut self, context: LandContext<'_>, record: RunRecord) -> Result<(RunFacts, RunState)> {
        let mut facts = RunFacts::new(context, record);
        let since = facts.last_stop.as_ref().map_or(u64::MAX, |stop| stop.finished_at);
        let queue = facts.add_queue(context, since).await;
        self.cache.add_evidence(context, &mut facts)?;
        facts.add_checkout(context)?;

        let mut state = derive(&facts);
        if let Err(error) = queue {
            state.add_gap("The tasks' latest states, questions and caveats are missing", &error);
        }
        Ok((facts, state))
    }
}
