//! Reads the live workers, and the tasks that lost ones have left behind.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::slice;

use futures_util::future::{try_join, try_join3};

use super::{FETCH_PAGE_SIZE, Store, record_keys};
use crate::agent::{
    ANY_TAG, LastWorker, LiveWorker, PulseRecord, TagRuns, UnservedTasks, Vacancy, WorkerActivity, WorkerPulse,
    WorkerRecord, Workforce,
};
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::record::SessionRecord;
use crate::table::Range;
use crate::task::{Task, TaskFilter, TaskStatus};
use crate::time::LeaseClock;
use crate::{Result, boxed, limits};

#[doc(hidden)]
impl Store {
    /// Lists the processes that claim tasks.
    #[boxed]
    pub async fn workers(&self) -> Result<Vec<LiveWorker>> {
        let keys = record_keys(&self.scan_all(Range::under(&["live"])).await?);
        let ids = keys.iter().map(|key| key.parse()).collect::<Result<Vec<Id>>>()?;
        let (records, sessions, (live, _)) = try_join3(
            self.get_typed::<WorkerRecord>(keys.iter().map(|key| KeyKind::Worker.key(key)).collect()),
            self.get_all::<SessionRecord>(&keys),
            self.filter_live_sessions(ids.iter().cloned().collect()),
        )
        .await?;

        let mut workers = Vec::new();
        for ((id, session), record) in ids.into_iter().zip(sessions).zip(records) {
            if let (Some(session), Some(record)) = (session, record)
                && live.contains(&id)
                && !record.tags.is_empty()
            {
                workers.push(LiveWorker {
                    session: id,
                    name: session.name,
                    tags: record.tags,
                    capabilities: session.capabilities.unwrap_or_default(),
                    is_service: record.is_service,
                });
            }
        }
        Ok(workers)
    }

    /// Reads how each of these workers is doing, in the same order. There's nothing for one that has just left.
    #[boxed]
    pub async fn worker_activity(&self, workers: &[LiveWorker]) -> Result<Vec<Option<WorkerActivity>>> {
        let keys = Vec::from_iter(workers.iter().map(|worker| worker.session.to_string()));
        let (pulses, state) = try_join(self.get_all::<PulseRecord>(&keys), self.state()).await?;
        let describe = |pulse: Option<_>| Some(describe_activity(pulse?, &state.clock));
        Ok(pulses.into_iter().map(describe).collect())
    }

    /// Reads the recent runs that each of these workers has reported, in the same order.
    #[boxed]
    pub async fn reported_runs(&self, workers: &[LiveWorker]) -> Result<Vec<Vec<TagRuns>>> {
        let keys = Vec::from_iter(workers.iter().map(|worker| TagRuns::pulse_key(worker.session.as_str())));
        let pulses = self.get_all::<PulseRecord>(&keys).await?;
        let reports = pulses.into_iter().map(|pulse| pulse.and_then(|pulse| pulse.runs));
        Ok(reports.map(Option::unwrap_or_default).collect())
    }

    /// Reads the last runs and the crashes of each tag's former workers.
    #[boxed]
    pub async fn stored_runs(&self) -> Result<Vec<TagRuns>> {
        let latest = TagRuns::expiry(self.state().await?.clock.now);
        let scan = async |expires| {
            let range = KeyKind::Runs.entries_expiring_at(expires, TagRuns::FOLDER);
            self.engine.scan(&range, FETCH_PAGE_SIZE).await
        };
        let (newer, older) = try_join(scan(latest), scan(latest - limits::RUNS_PERIOD)).await?;

        let stored = self.get_typed(record_keys(newer.iter().chain(&older))).await?;
        Ok(stored.into_iter().flatten().collect())
    }

    /// Reads which worker with each of these tags was the last to exit cleanly, in the same order.
    pub async fn last_workers(&self, tags: &[String]) -> Result<Vec<Option<LastWorker>>> {
        self.get_typed(tags.iter().map(|tag| KeyKind::LastWorker.key(tag)).collect())
            .await
    }

    /// Reads what kinds of agents the workspace has had.
    pub async fn workforce(&self) -> Result<Workforce> {
        let mut stored = self.get_typed(vec![KeyKind::Workforce.key("")]).await?;
        Ok(stored.pop().flatten().unwrap_or_default())
    }

    /// Finds the ready tasks whose last worker has been lost, by tag. Unless one has been, this is a single scan.
    #[boxed]
    pub async fn unserved_tasks(&self) -> Result<Vec<UnservedTasks>> {
        let entries = self.scan_all(KeyKind::Vacancy.entries_under(Vacancy::FOLDER)).await?;
        if entries.is_empty() {
            return Ok(Vec::new());
        }

        let workers = self.workers().await?;
        let is_covered = |vacancy: &Vacancy| {
            workers
                .iter()
                .any(|worker| worker.takes(slice::from_ref(&vacancy.tag), &vacancy.capabilities))
        };
        let stored = self.get_typed::<Vacancy>(record_keys(&entries)).await?;
        let mut vacancies: Vec<_> = stored
            .into_iter()
            .flatten()
            .filter(|vacancy| !is_covered(vacancy))
            .collect();
        // A task with several tags is counted once, under the worker that it lost last.
        vacancies.sort_by_cached_key(|vacancy| Reverse(vacancy.since));

        let mut counted = HashSet::new();
        let mut unserved = Vec::new();
        for vacancy in vacancies {
            let mut ready = self.tasks().list(&filter_for(&vacancy, &[TaskStatus::Pending])).await?;
            if ready.items.is_empty() {
                continue;
            }

            let taken_over = self.list_taken_over(&vacancy, &workers).await?;
            ready.items.retain(|task| {
                let is_alike = |other: &Task| {
                    other.requires == task.requires && (vacancy.tag != ANY_TAG || other.tags == task.tags)
                };
                vacancy.has_capabilities_for(task)
                    && !taken_over.iter().any(is_alike)
                    && !workers.iter().any(|worker| worker.takes_task(task))
                    // A team that has stopped says so itself, and how to continue.
                    && !task.facts().is_part_of_run()
                    && counted.insert(task.key.clone())
            });

            if let Some(oldest) = ready.items.iter().map(|task| task.ready_time()).min() {
                unserved.push(UnservedTasks {
                    count: ready.items.len(),
                    is_partial: ready.cursor.is_some(),
                    since: oldest.max(vacancy.since),
                    vacancy,
                });
            }
        }
        Ok(unserved)
    }

    /// Lists a vacancy's tasks that an agent without recorded tags is working on, such as a coding agent.
    async fn list_taken_over(&self, vacancy: &Vacancy, workers: &[LiveWorker]) -> Result<Vec<Task>> {
        let filter = filter_for(vacancy, &[TaskStatus::Claimed, TaskStatus::InProgress]);
        let mut claimed = self.tasks().list(&filter).await?.items;
        claimed.retain(|task| {
            !workers
                .iter()
                .any(|worker| task.session.as_ref() == Some(&worker.session))
        });
        Ok(claimed)
    }
}

fn describe_activity(pulse: PulseRecord, clock: &LeaseClock) -> WorkerActivity {
    // A session's own progress includes whatever else its program does. But it's all there is for a plain claim.
    let (reported_at, progress) = match pulse.worker {
        Some(WorkerPulse { at, report }) => (at, at.saturating_sub(report.quiet_for)),
        None => (pulse.beat, pulse.progress),
    };

    // A handler's commands report their progress themselves.
    let handlers = pulse.handlers.unwrap_or_default();
    let times = handlers
        .iter()
        .flat_map(|handler| [handler.progress, handler.busy_until.unwrap_or(0)]);
    WorkerActivity {
        reported_at: clock.wall_at(reported_at),
        active_until: clock.wall_at(times.fold(progress, u64::max)),
        has_handlers: !handlers.is_empty(),
    }
}

fn filter_for(vacancy: &Vacancy, statuses: &[TaskStatus]) -> TaskFilter {
    TaskFilter {
        statuses: statuses.to_vec(),
        tags: Vec::from_iter((vacancy.tag != ANY_TAG).then(|| vacancy.tag.clone())),
        limit: FETCH_PAGE_SIZE,
        ..TaskFilter::default()
    }
}
