//! Finds the ready tasks that no worker is about to take, and the likely cause.
//!
//! This goes by the symptom. A task is overdue once it has been ready for too long, unless a worker that could take it
//! is making progress, or nobody expects a worker to take it now. The rules only record facts, and a reader samples the
//! front of each queue. So a stall is found whatever its cause, at the same cost however long the queue is.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use agentcoord_core::agent::{ANY_TAG, AgentState, LastWorker, LiveWorker, WorkerActivity, Workforce};
use agentcoord_core::record::TaskRecord;
use agentcoord_core::task::{ReadyQueue, ReadyTask, TaskFilter, TaskStatus};
use agentcoord_core::time::WallMs;
use agentcoord_core::{Error, Result, Store, boxed};
use agentcoord_util::suggest;

/// Ready tasks with one tag that have waited too long.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OverdueTasks {
    /// Their tag, or [`ANY_TAG`] if they have none.
    pub tag: String,
    /// All the tags of the example.
    pub tags: Vec<String>,
    /// The capabilities that they require.
    pub requires: Vec<String>,
    /// How many there are.
    pub count: usize,
    /// Whether there may be more than were counted.
    pub is_partial: bool,
    /// The full ID of the one that has been held up for longest.
    pub example: String,
    /// The short ID of the task that it cleans up after, if it's a cleanup task.
    pub cleanup_of: Option<String>,
    /// Since when it has been held up.
    pub since: WallMs,
    /// Why.
    pub cause: Holdup,
    /// The short ID of a task that's taking up one of the first stalled worker's slots.
    pub held_task: Option<String>,
    /// Whether all that worker's handlers are waiting, as opposed to being hung.
    pub are_handlers_waiting: bool,
}

/// Why a ready task isn't being taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holdup {
    /// Its last worker has exited cleanly, and no other has started.
    Exited(LastWorker),
    /// A worker takes its tag, but lacks these capabilities.
    Incapable {
        /// The worker's name.
        worker: String,
        /// The capabilities.
        missing: Vec<String>,
    },
    /// No worker has ever taken its tags, but one takes a similar tag.
    SimilarTag {
        /// The worker's name.
        worker: String,
        /// The worker's tag.
        tag: String,
    },
    /// No worker has ever taken its tags. The live ones take these.
    UnknownTag(Vec<String>),
    /// Every worker that could take it has stopped making progress.
    Stalled {
        /// Their names.
        workers: Vec<String>,
        /// What has happened to the first.
        stall: Stall,
    },
}

/// What has happened to a live worker that's making no progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stall {
    /// All its handlers are waiting for this.
    Waiting(String),
    /// Its handlers are hung.
    Hung,
    /// It has no task, and isn't asking for one.
    NotClaiming,
}

/// Lists the overdue tasks by tag, longest queue first. A task is overdue after `threshold` milliseconds.
#[boxed]
pub(super) async fn find_overdue(
    store: &Store,
    workforce: Workforce,
    workers: &[LiveWorker],
    mut queues: Vec<ReadyQueue>,
    now: WallMs,
    threshold: u64,
) -> Result<Vec<OverdueTasks>> {
    queues.retain(|queue| queue.first.iter().any(|task| task.since + threshold <= now));
    if queues.is_empty() {
        return Ok(Vec::new());
    }

    let staff = Staff::read(store, workforce, workers, &queues, threshold).await?;
    // A task with several tags is reported once, under a tag that workers claim by.
    queues.sort_by_key(|queue| (queue.tag == ANY_TAG, !staff.knows(&queue.tag), Reverse(queue.count)));

    let mut overdue: Vec<OverdueTasks> = Vec::new();
    for queue in &queues {
        let is_reported = |task: &TaskRecord| {
            let has_task = |tasks: &OverdueTasks| task.tags.contains(&tasks.tag) && task.requires == tasks.requires;
            overdue.iter().any(has_task)
        };

        let mut held_up = Vec::new();
        for task in queue.first.iter().filter(|task| !is_reported(&task.record)) {
            held_up.extend(staff.explain(task).await?.map(|(since, cause)| (since, cause, task)));
        }
        let tasks = summarize(queue, held_up);
        if let Some(mut tasks) = tasks.filter(|tasks| tasks.since + threshold <= now) {
            add_held_task(store, &mut tasks).await?;
            overdue.push(tasks);
        }
    }
    Ok(overdue)
}

/// Finds out what a stalled worker's slots are taken by.
async fn add_held_task(store: &Store, tasks: &mut OverdueTasks) -> Result<()> {
    let Holdup::Stalled {
        workers,
        stall: Stall::Hung | Stall::Waiting(_),
    } = &tasks.cause
    else {
        return Ok(());
    };
    let agent = match store.agents().find(&workers[0]).await {
        Err(Error::NotFound { .. }) => return Ok(()),
        agent => agent?,
    };

    let filter = TaskFilter {
        statuses: vec![TaskStatus::Claimed, TaskStatus::InProgress],
        claimed_by: Some(agent.name),
        limit: 1,
        ..TaskFilter::default()
    };
    tasks.held_task = store.tasks().list(&filter).await?.items.pop().map(|task| task.key);
    tasks.are_handlers_waiting = agent.state == AgentState::Waiting;
    Ok(())
}

/// Summarizes the held-up tasks in a queue's sample. If the whole sample is held up, so is the queue.
fn summarize(queue: &ReadyQueue, held_up: Vec<(WallMs, Holdup, &ReadyTask)>) -> Option<OverdueTasks> {
    let (count, is_partial) = if held_up.len() == queue.first.len() && queue.tag != ANY_TAG {
        (queue.count, queue.is_partial)
    } else {
        (held_up.len(), queue.count > queue.first.len())
    };

    let (since, cause, task) = held_up.into_iter().min_by_key(|(since, ..)| *since)?;
    let facts = task.record.facts();
    // Its own queue may have been among too many to read.
    let own_tag = task.record.tags.first().cloned().filter(|_| queue.tag == ANY_TAG);
    Some(OverdueTasks {
        tag: own_tag.unwrap_or_else(|| queue.tag.clone()),
        tags: task.record.tags.clone(),
        requires: queue.requires.clone(),
        count,
        is_partial,
        example: task.record.id.to_string(),
        cleanup_of: facts.cleanup_of().map(str::to_owned),
        since,
        cause,
        held_task: None,
        are_handlers_waiting: false,
    })
}

/// Who takes the workspace's tasks, and who used to.
struct Staff<'a> {
    store: &'a Store,
    workforce: Workforce,
    live: Vec<(&'a LiveWorker, WorkerActivity)>,
    /// By tag.
    last: HashMap<String, LastWorker>,
    threshold: u64,
}

impl<'a> Staff<'a> {
    async fn read(
        store: &'a Store,
        workforce: Workforce,
        workers: &'a [LiveWorker],
        queues: &[ReadyQueue],
        threshold: u64,
    ) -> Result<Self> {
        let tasks = queues.iter().flat_map(|queue| &queue.first);
        let mut tags = BTreeSet::from_iter(tasks.flat_map(|task| task.record.tags.clone()));
        tags.insert(ANY_TAG.to_owned());
        let tags = Vec::from_iter(tags);

        let (activity, last) = tokio::try_join!(biased; store.worker_activity(workers), store.last_workers(&tags))?;
        let live = workers.iter().zip(activity);
        let last = tags.into_iter().zip(last);
        Ok(Self {
            store,
            workforce,
            live: live
                .filter_map(|(worker, activity)| Some((worker, activity?)))
                .collect(),
            last: last.filter_map(|(tag, worker)| Some((tag, worker?))).collect(),
            threshold,
        })
    }

    fn workers(&self) -> impl Iterator<Item = &'a LiveWorker> {
        self.live.iter().map(|(worker, _)| *worker)
    }

    /// Returns whether any worker names this tag, or used to.
    fn knows(&self, tag: &String) -> bool {
        self.last.contains_key(tag) || self.workers().any(|worker| worker.tags.contains(tag))
    }

    /// Says since when and why a task has been held up, unless it's merely waiting for its turn.
    async fn explain(&self, task: &ReadyTask) -> Result<Option<(WallMs, Holdup)>> {
        let record = &task.record;
        // A team that has stopped says so itself, and how to continue.
        if record.facts().is_part_of_run() {
            return Ok(None);
        }

        let mut able = Vec::from_iter(&self.live);
        able.retain(|(worker, _)| worker.takes_task(record));
        if able.is_empty() {
            return Ok(self.explain_absence(task));
        }

        let mut since = 0;
        for (worker, activity) in &able {
            let Some(stalled_since) = self.find_stall(task, worker, activity) else {
                return Ok(None);
            };
            since = since.max(stalled_since);
        }

        let stall = self.describe_stall(able[0].0).await?;
        let workers = able.iter().map(|(worker, _)| worker.name.clone()).collect();
        Ok(stall.map(|stall| (since, Holdup::Stalled { workers, stall })))
    }

    /// Returns since when a worker has left a task waiting without getting anything done, if that's too long.
    fn find_stall(&self, task: &ReadyTask, worker: &LiveWorker, activity: &WorkerActivity) -> Option<WallMs> {
        // A batch may have finished inside a process that's still running.
        if !worker.is_service && !activity.has_handlers {
            return None;
        }

        let since = activity.active_until.max(task.since);

        // Only the worker's own word counts. It may have done a lot since its last heartbeat.
        (since + self.threshold <= activity.reported_at).then_some(since)
    }

    /// Returns `None` if the worker has an excuse, such as having been snoozed.
    async fn describe_stall(&self, worker: &LiveWorker) -> Result<Option<Stall>> {
        let agent = match self.store.agents().find(&worker.name).await {
            Err(Error::NotFound { .. }) => return Ok(None),
            agent => agent?,
        };

        Ok(match (agent.state, agent.waiting_for) {
            _ if agent.busy_for.is_some() => None,
            _ if agent.tasks == 0 => Some(Stall::NotClaiming),
            (AgentState::Waiting, Some(wait)) => Some(Stall::Waiting(wait)),
            _ => Some(Stall::Hung),
        })
    }

    /// Explains a task that no live worker can take.
    fn explain_absence(&self, task: &ReadyTask) -> Option<(WallMs, Holdup)> {
        let record = &task.record;
        let tags = record.tags.clone();
        let is_cleanup = record.facts().cleanup_of().is_some();
        let left_behind = |last: &LastWorker| {
            // A worker that stops by itself will be back, as a nightly batch is.
            let since = task.since.max(last.exited_at);
            last.is_service.then(|| (since, Holdup::Exited(last.clone())))
        };

        let own_workers = tags.iter().filter_map(|tag| self.last.get(tag));
        let own_worker = own_workers.max_by_key(|last| last.exited_at);
        let has_left_last = |last: &&LastWorker| !last.is_service || record.requires.is_empty() || is_cleanup;
        if let Some(last) = own_worker.filter(has_left_last) {
            return left_behind(last);
        }
        if let Some(cause) = self.find_incapable(record, |tag| tags.contains(tag)) {
            let since = own_worker.map_or(0, |last| last.exited_at);
            return Some((task.since.max(since), cause));
        }
        if let Some(last) = own_worker {
            return left_behind(last);
        }

        let similar = find_similar_tag(&tags, self.workers()).filter(|_| !is_cleanup);
        if is_for_coding_agents(record, self.workforce) && (similar.is_none() || record.facts().is_from_plan()) {
            return None;
        }
        if let Some(cause) =
            similar.or_else(|| self.find_incapable(record, |tag| tag == ANY_TAG && !record.needs_tag()))
        {
            return Some((task.since, cause));
        }
        if let Some(last) = self.last.get(ANY_TAG).filter(|_| !is_cleanup && !record.needs_tag()) {
            return left_behind(last);
        }

        let mut known = BTreeSet::from_iter(self.workers().flat_map(|worker| worker.tags.clone()));
        known.remove(ANY_TAG);
        Some((task.since, Holdup::UnknownTag(Vec::from_iter(known))))
    }

    fn find_incapable(&self, task: &TaskRecord, is_match: impl Fn(&String) -> bool) -> Option<Holdup> {
        let worker = self.workers().find(|worker| worker.tags.iter().any(&is_match))?;
        let mut missing = task.requires.clone();
        missing.retain(|name| !worker.capabilities.contains(name));

        let worker = worker.name.clone();
        task.facts()
            .cleanup_of()
            .is_none()
            .then_some(Holdup::Incapable { worker, missing })
    }
}

/// Judges a task whose tags no worker has ever named. A service's tasks come with data, or from a program.
pub(super) fn is_for_coding_agents(task: &TaskRecord, workforce: Workforce) -> bool {
    let facts = task.facts();
    let is_from_program = task.input_size.is_some()
        || task.needs_tag()
        || facts.cleanup_of().is_some()
        || facts.origin().is_some()
        || facts.group().is_some();
    let is_about_code = facts.is_from_plan() || task.touches.is_some() || task.issue.is_some();

    is_about_code || (workforce.has_had_shell_agent && !is_from_program)
}

pub(super) fn find_similar_tag<'a>(
    tags: &[String],
    mut workers: impl Iterator<Item = &'a LiveWorker>,
) -> Option<Holdup> {
    workers.find_map(|worker| {
        let own = || worker.tags.iter().map(String::as_str).filter(|tag| *tag != ANY_TAG);
        let tag = tags.iter().find_map(|tag| suggest::closest(tag, own()))?;
        Some(Holdup::SimilarTag {
            worker: worker.name.clone(),
            tag: tag.to_owned(),
        })
    })
}
