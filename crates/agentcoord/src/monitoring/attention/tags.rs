//! Works out how each tag is doing, from the runs that its workers have reported.

use std::collections::BTreeMap;

use agentcoord_core::agent::{EndedRun, LiveWorker, RunEnding, TagRuns};
use agentcoord_core::record::TaskRecord;
use agentcoord_core::task::facts::run::is_plan_tag;
use agentcoord_core::task::{ReadyQueue, TaskStatus};
use agentcoord_core::time::WallMs;
use agentcoord_core::{Result, Store, boxed};

use crate::monitoring::task_state::TaskState;

/// How many runs or crashes it takes to make a pattern.
pub(super) const SEVERAL: usize = 3;
/// This many runs in a row show that a tag has recovered, or that one of its workers is broken.
const STREAK: usize = 5;
const LONG_STREAK: usize = 3 * STREAK;
/// A tag looks unwell for this many times `stuck_after` after its last setback.
const RECENT_WINDOWS: u64 = 12;
/// A run is unusually long once it has taken this many times as long as any recent one that completed.
const LONG_RUN_FACTOR: u64 = 3;

/// How one tag is doing.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TagHealth {
    /// The last runs of all its workers, and their recent crashes.
    pub recent: TagRuns,
    pub setback: Option<Setback>,
    /// Why it looks unwell, if it does.
    pub concern: Option<Concern>,
    /// Since when its runs have done nothing but fail, if they've been at it for `stuck_after`.
    pub(super) failing_since: Option<WallMs>,
}

/// A tag's latest run that didn't complete.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Setback {
    pub run: EndedRun,
    pub reason: String,
    /// Whether a person has since cancelled, paused or rejected its task.
    pub(super) is_dealt_with: bool,
}

/// Why a tag looks unwell. Unlike an incident, it may have a harmless explanation.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Concern {
    /// Its workers have crashed more than once while they were running its tasks.
    Crashing,
    /// At least a third of its recent runs have failed or timed out, or they all keep getting cancelled.
    Unsuccessful,
    /// All the latest runs of the worker with this name have failed.
    FailingWorker(String),
    /// Its runs do nothing but snooze.
    Snoozing,
    /// Its tasks have been ready since this time, but its workers haven't run any.
    Starving(WallMs),
    /// A run is taking far longer than usual.
    LongRun,
}

/// Reads how each tag is doing, in alphabetical order. `threshold` is `stuck_after` in milliseconds.
#[boxed]
pub(super) async fn read_tags(
    store: &Store,
    stored: Vec<TagRuns>,
    workers: &[LiveWorker],
    queues: &[ReadyQueue],
    now: WallMs,
    threshold: u64,
) -> Result<Vec<TagHealth>> {
    let reports = store.reported_runs(workers).await?;
    let mut by_tag = BTreeMap::from_iter(stored.into_iter().map(|runs| (runs.tag.clone(), runs)));
    for tag in workers.iter().flat_map(|worker| &worker.tags) {
        by_tag.entry(tag.clone()).or_default().tag.clone_from(tag);
    }

    let judge = Judge {
        workers,
        reports: &reports,
        queues,
        threshold,
        recent_since: now.saturating_sub(threshold.saturating_mul(RECENT_WINDOWS)),
    };
    let tags = by_tag.into_values().map(|stored| judge.assess(store, stored));
    let mut tags = futures_util::future::try_join_all(tags).await?;

    // A team's runs are never tracked, so a tag that has any is a user's, whatever it's called.
    let has_run = |runs: &TagRuns| !runs.runs.is_empty() || runs.advanced_at.is_some() || runs.running_for.is_some();
    tags.retain(|health| !is_plan_tag(&health.recent.tag) || has_run(&health.recent));
    Ok(tags)
}

struct Judge<'a> {
    workers: &'a [LiveWorker],
    /// In the same order as the workers.
    reports: &'a [Vec<TagRuns>],
    queues: &'a [ReadyQueue],
    threshold: u64,
    recent_since: WallMs,
}

impl Judge<'_> {
    fn list_reports<'a>(&'a self, tag: &'a str) -> impl Iterator<Item = (&'a LiveWorker, &'a TagRuns)> {
        let all = self.workers.iter().zip(self.reports);
        all.filter_map(move |(worker, report)| Some((worker, report.iter().find(|runs| runs.tag == tag)?)))
    }

    /// Returns the time up to which the runs of a tag's live workers are known. They may have done a lot since then.
    fn find_oldest_report(&self, tag: &String) -> Option<WallMs> {
        let all = self.workers.iter().zip(self.reports);
        let own = all.filter(|(worker, _)| worker.tags.contains(tag));
        own.filter_map(|(_, report)| report.first()?.reported_at).min()
    }

    async fn assess(&self, store: &Store, mut recent: TagRuns) -> Result<TagHealth> {
        let tag = recent.tag.clone();
        for (_, report) in self.list_reports(&tag) {
            recent.merge(report);
            if report.running_for > recent.running_for {
                recent.running_for = report.running_for;
                recent.running_task.clone_from(&report.running_task);
            }
        }
        recent.reported_at = self.find_oldest_report(&tag);
        recent.runs.sort_by_cached_key(|run| run.at);
        recent.crashes.retain(|at| *at >= self.recent_since);
        recent.run_crashes.retain(|at| *at >= self.recent_since);

        // A failing worker runs far fewer tasks than the others, so look for its setback before trimming.
        let is_setback = |run: &&EndedRun| match run.ending {
            RunEnding::Completed => false,
            RunEnding::Cancelled => self.is_always_cancelled(&recent),
            _ => true,
        };
        let latest = recent.runs.iter().rfind(is_setback).cloned();
        let failing_since = find_failing_since(&recent, self.threshold);
        recent.trim();

        let setback = match latest {
            Some(run) if run.at >= self.recent_since || recent.runs.contains(&run) => read_setback(store, run).await?,
            _ => None,
        };
        let concern = match self.find_concern(&recent) {
            Some(Concern::Unsuccessful | Concern::Snoozing)
                if setback.as_ref().is_none_or(|last| last.is_dealt_with) =>
            {
                None
            }
            concern => concern,
        };
        Ok(TagHealth {
            concern,
            recent,
            setback,
            failing_since,
        })
    }

    fn find_concern(&self, recent: &TagRuns) -> Option<Concern> {
        if recent.run_crashes.len() > 1 {
            return Some(Concern::Crashing);
        }

        // A worker is only to blame if another has completed a task while it was failing.
        let is_to_blame = |own: &TagRuns| {
            let first_failure = own.runs.iter().rev().nth(STREAK - 1).map(|run| run.at);
            self.ends_with(own, STREAK, RunEnding::is_failure) && recent.completed_at > first_failure
        };
        if let Some((worker, _)) = self.list_reports(&recent.tag).find(|(_, own)| is_to_blame(own)) {
            return Some(Concern::FailingWorker(worker.name.clone()));
        }

        let is_bad = |run: &&EndedRun| run.ending.is_failure();
        let bad = recent.runs.iter().filter(is_bad).count();
        let mut latest = recent.runs.iter().rev().take(STREAK);
        let is_ongoing = latest.any(|run| is_bad(&run) && run.at >= self.recent_since);
        if (is_ongoing && bad >= SEVERAL && bad * 3 >= recent.runs.len()) || self.is_always_cancelled(recent) {
            return Some(Concern::Unsuccessful);
        }

        // The rest go by what hasn't happened, which is only known up to the last report.
        let known_until = recent.reported_at.or(recent.runs.last().map(|run| run.at))?;
        let is_old = |at: WallMs| known_until.saturating_sub(at) >= self.threshold;
        let has_advanced = recent.advanced_at.is_some_and(|at| !is_old(at));
        let has_completed = recent.completed_at.is_some_and(|at| !is_old(at));
        // Each new task may save a step before it snoozes, so steps only excuse a short streak.
        let streak = if has_advanced { LONG_STREAK } else { SEVERAL };
        if !has_completed && self.ends_with(recent, streak, |ending| ending == RunEnding::Snoozed) {
            return Some(Concern::Snoozing);
        }

        if let Some(running_for) = recent.running_for {
            let completed = recent.runs.iter().filter(|run| run.ending == RunEnding::Completed);
            let usual = completed.map(|run| run.took).max().unwrap_or(0);
            return (running_for >= self.threshold.max(usual * LONG_RUN_FACTOR)).then_some(Concern::LongRun);
        }

        let ready_since = self.find_longest_wait(&recent.tag)?;
        let has_run = has_advanced || recent.runs.last().is_some_and(|run| !is_old(run.at));
        (is_old(ready_since) && !has_run).then_some(Concern::Starving(ready_since))
    }

    /// Returns whether nothing completes, because each run is cancelled in its turn. Otherwise, a cancellation is just
    /// what somebody has asked for, even if it ends many runs at once.
    fn is_always_cancelled(&self, recent: &TagRuns) -> bool {
        let Some([first, .., last]) = recent.runs.last_chunk::<LONG_STREAK>() else {
            return false;
        };

        let has_started_since = last.at.saturating_sub(last.took) > first.at;
        let has_completed = recent.completed_at > Some(last.at.saturating_sub(self.threshold));
        has_started_since && !has_completed && self.ends_with(recent, LONG_STREAK, |end| end == RunEnding::Cancelled)
    }

    /// Returns whether the last `count` runs are recent, and have all ended in the same way.
    fn ends_with(&self, recent: &TagRuns, count: usize, is_match: impl Fn(RunEnding) -> bool) -> bool {
        let matches = recent.runs.iter().rev().take_while(|run| is_match(run.ending));
        matches.count() >= count && recent.runs.last().is_some_and(|run| run.at >= self.recent_since)
    }

    /// Returns since when a task that a live service takes has been ready.
    fn find_longest_wait(&self, tag: &str) -> Option<WallMs> {
        let has_worker = |task: &TaskRecord| {
            let mut services = self.workers.iter().filter(|worker| worker.is_service);
            services.any(|worker| worker.tags.iter().any(|own| own == tag) && worker.takes(&task.tags, &task.requires))
        };
        let queues = self.queues.iter().filter(|queue| queue.tag == tag);
        let tasks = queues.flat_map(|queue| &queue.first);
        let since = tasks.filter(|task| has_worker(&task.record)).map(|task| task.since);
        since.min()
    }
}

/// Returns since when several runs have failed with nothing to show for it, if they span `threshold`.
fn find_failing_since(recent: &TagRuns, threshold: u64) -> Option<WallMs> {
    let list_failures = |after: Option<WallMs>| {
        let runs = recent.runs.iter();
        runs.filter(move |run| run.ending.is_failure() && Some(run.at) >= after)
    };

    // Steps don't count if their tasks then fail permanently, which a recurring task can keep doing forever.
    let lost_tasks = list_failures(recent.completed_at).filter(|run| run.ending == RunEnding::Failed);
    let advanced_at = if lost_tasks.count() >= SEVERAL {
        recent.completed_at
    } else {
        recent.advanced_at
    };

    let times = Vec::from_iter(list_failures(advanced_at).map(|run| run.at));
    let since = recent.failing_since.into_iter().chain(times.first().copied()).min()?;
    // Another worker may have succeeded since its last report.
    let until = (*times.last()?).min(recent.reported_at.unwrap_or(WallMs::MAX));
    (times.len() >= SEVERAL && until.saturating_sub(since) >= threshold).then_some(since)
}

/// Returns `None` if the run's task has been deleted.
async fn read_setback(store: &Store, run: EndedRun) -> Result<Option<Setback>> {
    let Some(task) = read_task(store, &run.task).await? else {
        return Ok(None);
    };

    let state = TaskState::of(&task);
    let reason = match run.ending {
        RunEnding::Snoozed => task.note.clone(),
        ending if ending.is_failure() && state == TaskState::Cancelled => store.last_failure(&run.task, &task).await?,
        _ => task.error.clone(),
    };
    let is_dealt_with = match state {
        TaskState::Paused => true,
        TaskState::Cancelled if run.ending != RunEnding::Cancelled => !has_been_rerun(store, &task).await?,
        TaskState::Failed => store.failure_sites(&[&task]).await?[0].is_rejected,
        _ => false,
    };
    Ok(Some(Setback {
        run,
        reason: reason.unwrap_or_default(),
        is_dealt_with,
    }))
}

/// Returns whether a cancelled task's key has passed to one that's still wanted.
async fn has_been_rerun(store: &Store, task: &TaskRecord) -> Result<bool> {
    let Some(key) = &task.key else { return Ok(false) };
    let Some(holder) = store.task_keys(&[key]).await?.pop().flatten() else {
        return Ok(false);
    };
    let next = read_task(store, &holder.key).await?;
    Ok(next.is_some_and(|next| next.status != TaskStatus::Cancelled))
}

pub(super) async fn read_task(store: &Store, key: &str) -> Result<Option<TaskRecord>> {
    Ok(store.task_records(&[key.to_owned()]).await?.pop().flatten())
}
