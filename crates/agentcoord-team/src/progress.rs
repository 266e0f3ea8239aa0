//! How far a run has come, for those who watch it. Unlike a summary, this is there from the start, and never outdated.

use std::collections::HashMap;

use agentcoord::Store;
use agentcoord::core::task::Task;
use agentcoord::state_file::DurableFile;
use agentcoord_git::{CommitId, branch_ref};
use agentcoord_land::LandContext;

use crate::changes::Changes;
use crate::error::Result;
use crate::event::TaskName;
use crate::marks::Mark;
use crate::questions::is_waiting_for_answer;
use crate::record::{Effort, Entry, Outcome, Records, RunRecord};
use crate::refs::Refs;
use crate::review::SUMMARY_FILE;
use crate::standing::{RunStanding, read_standing};
use crate::summary::Summary;
use crate::team::RUNS_DIR;
use crate::threads::Threads;

/// A run as it is right now.
#[derive(Debug)]
pub struct RunProgress {
    /// Its branches, and whether a team is working on it.
    pub standing: RunStanding,
    /// Where its finished work is.
    pub whereabouts: Whereabouts,
    /// The commit at the end of its branch, unless that's gone.
    pub tip: Option<CommitId>,
    /// Its tasks in the order of the plan, followed by the changes that people have asked for.
    pub tasks: Vec<TaskProgress>,
    /// What its branch has changed, if any task has landed.
    pub changes: Option<Changes>,
    /// The summary with which it has stopped, unless it's running again.
    pub summary: Option<Summary>,
}

/// Where the finished work of a run is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Whereabouts {
    /// On the run's branch, but not on its base.
    Unmerged,
    /// On its base.
    Merged,
    /// The branch has been deleted without being merged.
    Deleted,
    /// The tasks land on a branch of the person's own, so there's nothing to merge.
    Direct,
}

/// One task of a run as it is right now.
#[derive(Debug)]
pub struct TaskProgress {
    /// Which task.
    pub name: TaskName,
    /// How far it has come.
    pub stage: Stage,
    /// What has landed for it.
    pub changes: Option<Changes>,
    /// What its agent said when it was done.
    pub summary: Option<String>,
    /// What it has taken.
    pub effort: Effort,
}

/// How far a task has come.
#[derive(Debug)]
pub enum Stage {
    /// It has no outcome yet. It only lacks a task in the queue if no team has got to it.
    Open(Option<Box<Task>>),
    /// Its agent is waiting for the answer to this question.
    Asking(String),
    /// Its work has landed on the run's branch.
    Landed,
    /// It's done without a change.
    Unchanged,
    /// It has been given up, for this reason.
    Failed(String),
    /// Someone has cancelled it.
    Cancelled,
    /// A person has had its work reverted.
    Dropped,
}

/// Reads the progress of runs again and again, and only asks git about what has changed. It never fetches.
#[derive(Debug, Default)]
pub struct RunWatch {
    /// Whether each run, by name, was merged when its refs were last at these commits.
    merges: HashMap<String, (Vec<Option<CommitId>>, bool)>,
    /// The changes between two commits.
    changes: HashMap<(Option<CommitId>, CommitId), Changes>,
}

impl RunWatch {
    /// Reads the run that lands its tasks on `branch`.
    pub async fn read_run(&mut self, context: LandContext<'_>, branch: &str) -> Result<Option<RunProgress>> {
        match Records(&Refs::new(context)).find(branch)? {
            Some(record) => self.read(context, record).await.map(Some),
            None => Ok(None),
        }
    }

    /// Reads the latest run of a plan if it has this task, along with the task's position among its tasks.
    ///
    /// For work that has been dropped, that's the position of the cancelled task that stands for it.
    pub async fn read_run_of(&mut self, context: LandContext<'_>, task: &Task) -> Result<Option<(RunProgress, usize)>> {
        let mark = Mark::of_task(task);
        for record in Records(&Refs::new(context)).list()? {
            let Some(id) = record.find_current(&mark).map(|entry| entry.id.clone()) else {
                continue;
            };
            let run = self.read(context, record).await?;
            let mut names = run.tasks.iter().map(|one| &one.name);
            let position = names.position(|name| name.id == id || name.id == task.key);
            return Ok(position.map(|position| (run, position)));
        }
        Ok(None)
    }

    /// Reads the runs that are in progress, and then those that have stopped on this machine, latest first.
    pub async fn read_latest_runs(&mut self, context: LandContext<'_>, max_runs: usize) -> Result<Vec<RunProgress>> {
        let mut records = Vec::new();
        for record in Records(&Refs::new(context)).list()? {
            let standing = read_standing(context, &record).await?;
            let stopped_at = match read_summary(context, &record)? {
                _ if standing.is_running => u64::MAX,
                Some(summary) => summary.finished_at,
                // It was killed.
                None if standing.unfinished > 0 => u64::MAX - 1,
                None => continue,
            };
            records.push((stopped_at, record));
        }
        records.sort_by_key(|(stopped_at, _)| std::cmp::Reverse(*stopped_at));

        let mut runs = Vec::new();
        for (_, record) in records.into_iter().take(max_runs) {
            runs.push(self.read(context, record).await?);
        }
        Ok(runs)
    }

    async fn read(&mut self, context: LandContext<'_>, mut record: RunRecord) -> Result<RunProgress> {
        let refs = Refs::new(context);
        let store = context.invocation.store().await?;
        let mut queued = record.copy_outcomes(&store, refs.git(), None).await?;
        let standing = read_standing(context, &record).await?;
        let summary = match standing.is_running {
            true => None,
            false => read_summary(context, &record)?,
        };

        let mut tasks = Vec::new();
        for entry in record.entries.iter().filter(|one| !one.is_earlier && one.is_reported()) {
            tasks.push(TaskProgress {
                name: entry.into(),
                stage: find_stage(&store, &record, entry, queued.remove(&entry.mark)).await?,
                changes: entry
                    .commit()
                    .and_then(|commit| self.measure(&refs, entry.landed_on.as_ref(), commit)),
                summary: entry.summary().map(str::to_owned),
                effort: entry.effort,
            });
        }

        let tip = refs.git().find_commit(&branch_ref(&record.target))?;
        let whereabouts = self.locate(&refs, &record, tip.as_ref())?;
        let changes = match (whereabouts, &tip) {
            (Whereabouts::Unmerged, Some(tip)) if record.list_landed().next().is_some() => {
                find_fork(&refs, &record, tip)?.and_then(|fork| self.measure(&refs, Some(&fork), tip))
            }
            (Whereabouts::Unmerged, _) => None,
            // Git can no longer tell where the run began.
            _ => summary.as_ref().and_then(|summary| summary.changes.clone()),
        };
        Ok(RunProgress {
            standing,
            whereabouts,
            tip,
            tasks,
            changes,
            summary,
        })
    }

    fn locate(&mut self, refs: &Refs, record: &RunRecord, tip: Option<&CommitId>) -> Result<Whereabouts> {
        if record.base.is_none() {
            return Ok(Whereabouts::Direct);
        }
        let last_tip = tip.or(record.tip.as_ref());
        let mut commits = vec![last_tip.cloned()];
        commits.extend(record.list_landed().map(|(_, commit)| Some(commit.clone())));
        commits.extend(list_bases(refs, record)?.into_iter().map(Some));

        // Finding out may take a search of the base's whole history.
        let is_merged = match (self.merges.get(&record.name), last_tip) {
            (Some((known, is_merged)), _) if *known == commits => *is_merged,
            // A branch without work has nothing that its base lacks, but that doesn't make it merged.
            (_, Some(last_tip)) if record.list_landed().next().is_some() => match refs.is_in_base(record, last_tip) {
                // Git has collected the commits of a deleted branch, so no other branch has them.
                Err(_) if tip.is_none() => false,
                result => result?,
            },
            _ => false,
        };
        self.merges.insert(record.name.clone(), (commits, is_merged));

        Ok(match tip {
            _ if is_merged => Whereabouts::Merged,
            Some(_) => Whereabouts::Unmerged,
            None => Whereabouts::Deleted,
        })
    }

    /// Starts at the parent of `to` by default. Returns `None` if git has collected the commits since a squash.
    fn measure(&mut self, refs: &Refs, from: Option<&CommitId>, to: &CommitId) -> Option<Changes> {
        let key = (from.cloned(), to.clone());
        if !self.changes.contains_key(&key) {
            let from = from.cloned().or_else(|| refs.git().parent_of(to).ok())?;
            let changes = Changes::between(refs.git(), &from, to).ok()?;
            self.changes.insert(key.clone(), changes);
        }
        self.changes.get(&key).cloned()
    }
}

async fn find_stage(store: &Store, record: &RunRecord, entry: &Entry, task: Option<Task>) -> Result<Stage> {
    Ok(match &entry.outcome {
        Some(Outcome::Landed { .. }) => Stage::Landed,
        Some(Outcome::Unchanged { .. }) => Stage::Unchanged,
        Some(Outcome::Failed { reason }) => Stage::Failed(reason.clone()),
        Some(Outcome::Cancelled) if record.find_dropped(entry).is_some() => Stage::Dropped,
        Some(Outcome::Cancelled) => Stage::Cancelled,
        None if task.as_ref().is_some_and(is_waiting_for_answer) => {
            let threads = Threads::list(store).await?;
            match threads.read_questions(store, &entry.mark).await?.pop() {
                Some(question) if question.answer.is_none() => Stage::Asking(question.text),
                // It's woken as soon as a team sees the answer.
                _ => Stage::Open(None),
            }
        }
        None => Stage::Open(task.map(Box::new)),
    })
}

fn read_summary(context: LandContext<'_>, record: &RunRecord) -> Result<Option<Summary>> {
    let dir = context.checkout.common_dir.join(RUNS_DIR).join(&record.name);
    Ok(DurableFile::new(dir.join(SUMMARY_FILE)).read()?)
}

/// Lists where the run's base is: on the remote as of the last fetch, and then here.
fn list_bases(refs: &Refs, record: &RunRecord) -> Result<Vec<CommitId>> {
    let Some(base) = &record.base else {
        return Ok(Vec::new());
    };
    let tracking = refs.remote.iter().map(|remote| format!("refs/remotes/{remote}/{base}"));

    let mut commits = Vec::new();
    for name in tracking.chain([branch_ref(base)]) {
        commits.extend(refs.git().find_commit(&name)?);
    }
    Ok(commits)
}

fn find_fork(refs: &Refs, record: &RunRecord, tip: &CommitId) -> Result<Option<CommitId>> {
    match list_bases(refs, record)?.first() {
        Some(base) => Ok(refs.git().merge_base(tip, base)?),
        None => Ok(None),
    }
}
