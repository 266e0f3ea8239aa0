//! Finds the problems that affect a whole queue or workspace.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use agentcoord_core::agent::{ANY_TAG, LiveWorker, TagRuns, UnservedTasks};
use agentcoord_core::engine::EngineKind;
use agentcoord_core::schedule::Schedule;
use agentcoord_core::task::{ParkedTask, ReadyQueue};
use agentcoord_core::time::WallMs;
use agentcoord_core::{Result, Store, boxed};
use agentcoord_redis::{find_write_refusal, is_out_of_memory};
use agentcoord_util::duration;

use super::overdue::{OverdueTasks, find_overdue};
use super::schedules::find_obstacle;
use super::tags::{SEVERAL, Setback, TagHealth, read_tags};
use crate::backend::connection::Connection;
use crate::backend::host::error_reason;
use crate::monitoring::task_state::TaskState;

/// How long lost data, or a tag's last failure, remains an incident.
const DAY_MS: u64 = 24 * 3_600_000;
/// Crashes are an incident if there are several within this many times `stuck_after`.
const CRASH_WINDOWS: u64 = 5;

/// A problem that isn't about one approval, task or agent, as a [`Need`](super::Need) is.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Incident {
    /// The Redis server is out of memory.
    RedisFull,
    /// The shared Redis server deletes keys when it runs out of memory, which would lose tasks and locks.
    RedisEvicts,
    /// Tasks are ready, but their last worker has crashed, expired or been evicted.
    NoWorker(UnservedTasks),
    /// Tasks are ready, but no worker is taking them, for any other reason.
    OverdueTasks(OverdueTasks),
    /// A schedule hasn't created the task that's due.
    OverdueSchedule(Schedule),
    /// The Redis server refuses all writes, with this error code.
    RedisRefusesWrites(String),
    /// The backend has lost data.
    #[non_exhaustive]
    DataLost {
        /// What has happened.
        reason: String,
        /// When that was noticed, unless nothing has been written since.
        since: Option<WallMs>,
    },
    /// Workers keep crashing after they're restarted.
    #[non_exhaustive]
    CrashLoop {
        /// Their tags, which may include [`ANY_TAG`].
        tags: Vec<String>,
        /// The name of the last one to crash.
        worker: String,
        /// Why its session ended.
        reason: String,
        /// When they crashed, oldest first.
        crashes: Vec<WallMs>,
    },
    /// A tag's runs keep failing or timing out, and none is getting anywhere.
    #[non_exhaustive]
    FailingTag {
        /// The tag, or [`ANY_TAG`].
        tag: String,
        /// When the first one failed.
        since: WallMs,
        /// The short ID of the latest one's task.
        task: String,
        /// Its error.
        reason: String,
    },
    /// A schedule keeps skipping its runs, because its last task is making no progress.
    #[non_exhaustive]
    SkippingSchedule {
        /// The schedule.
        schedule: Schedule,
        /// The state of its last task.
        state: TaskState,
        /// When that last made progress.
        since: WallMs,
    },
    /// These tasks have the same tag, and are parked for a person. The first has waited longest.
    ParkedTasks(Vec<ParkedTask>),
    /// These chats have finished within the last day, with messages that no task will read. Each comes with its short ID
    /// and how many that is, and the first is the oldest.
    #[non_exhaustive]
    UnreadMessages {
        /// The tasks.
        tasks: Vec<(String, u32)>,
        /// When the first one finished.
        since: WallMs,
    },
    /// Nothing can be written, because the disk that has this state directory is full.
    DiskFull(PathBuf),
    /// Nothing can be written, because a process doesn't let go of the SQLite database. The text says which one.
    DatabaseLocked(String),
}

/// What's wrong with a workspace, and how each of its tags is doing.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Health {
    /// The backend's own come first.
    pub incidents: Vec<Incident>,
    pub tags: Vec<TagHealth>,
    /// Whether nothing can be written, so that every worker seems to be stuck, and every schedule to be late.
    pub is_frozen: bool,
}

/// Lists the incidents, and says how each tag is doing. Tasks and schedules only count once they've been held up for
/// `stuck_after`.
#[doc(hidden)]
#[boxed]
pub async fn read_health(connection: &Connection, stuck_after: Duration) -> Result<Health> {
    let store = connection.store().await?;
    let now = duration::now_millis();
    let threshold = duration::millis(stuck_after);
    let is_old = |since: WallMs| now.saturating_sub(since) >= threshold;

    let (mut health, workforce, workers, stored_runs, mut unserved, schedules) = tokio::try_join!(
        biased;
        check_backend(connection, &store, now),
        store.workforce(),
        store.workers(),
        store.stored_runs(),
        store.unserved_tasks(),
        store.schedules(),
    )?;
    if health.is_frozen {
        health.tags = read_tags(&store, stored_runs, &workers, &[], now, threshold).await?;
        health.tags.iter_mut().for_each(|tag| tag.concern = None);
        return Ok(health);
    }

    // Until there has been a service, nobody expects a task to start by itself.
    let mut queues = Vec::new();
    if workforce.has_had_service {
        queues = read_queues(connection, &store, &workers).await?;
    }
    let (tags, mut overdue, parked, chats) = tokio::try_join!(
        biased;
        read_tags(&store, stored_runs, &workers, &queues, now, threshold),
        find_overdue(&store, workforce, &workers, queues.clone(), now, threshold),
        store.parked_tasks(),
        store.unread_chats(now.saturating_sub(DAY_MS)),
    )?;

    overdue.retain(|tasks| !unserved.iter().any(|lost| has_lost_worker(tasks, lost)));
    unserved.retain(|tasks| is_old(tasks.since));

    let incidents = &mut health.incidents;
    incidents.extend(group_parked(parked));
    if let Some(since) = chats.first().and_then(|chat| chat.completed_at) {
        let tasks = chats
            .into_iter()
            .map(|chat| (chat.key, chat.record.unread.unwrap_or(0)));
        let tasks = tasks.collect();
        incidents.push(Incident::UnreadMessages { tasks, since });
    }
    incidents.extend(find_crash_loops(&tags, now, threshold));
    incidents.extend(unserved.into_iter().map(Incident::NoWorker));
    incidents.extend(overdue.into_iter().map(Incident::OverdueTasks));
    incidents.extend(tags.iter().filter_map(|tag| find_failing(tag, now)));
    // No schedule can create a task while Redis is full, so that isn't the schedules' fault.
    let is_full = incidents.iter().any(|incident| matches!(incident, Incident::RedisFull));
    let schedules = if is_full { Vec::new() } else { schedules };
    for schedule in schedules {
        // Skipping a run moves the next one too.
        if is_old(schedule.next_run) {
            incidents.push(Incident::OverdueSchedule(schedule));
        } else if let Some((state, since)) = find_obstacle(&store, &schedule, &workers, &tags, threshold).await?
            && is_old(since)
        {
            incidents.push(Incident::SkippingSchedule { schedule, state, since });
        }
    }
    Ok(Health { tags, ..health })
}

/// Finds the backend's own trouble.
#[boxed]
async fn check_backend(connection: &Connection, store: &Store, now: WallMs) -> Result<Health> {
    // If Redis doesn't answer that, the other reads report why, or wait for it.
    let may_be_evicted = async { Ok(connection.opened().await?.may_be_evicted().await.unwrap_or(false)) };
    let (write_error, loss, may_be_evicted) =
        tokio::try_join!(biased; connection.find_redis_write_error(), store.data_loss(), may_be_evicted)?;
    // Those reads may have found that the workspace is gone.
    let opened = connection.opened().await?;
    let mut health = Health::default();

    if write_error.as_ref().is_some_and(is_out_of_memory) {
        health.incidents.push(Incident::RedisFull);
    } else if let Some(code) = write_error.as_ref().and_then(find_write_refusal) {
        health.incidents.push(Incident::RedisRefusesWrites(code.to_owned()));
        health.is_frozen = !opened.serving.degraded;
    }

    if !opened.serving.is_redis_only() && !connection.has_space() {
        let directory = connection.host().state_dir().path();
        health.incidents.push(Incident::DiskFull(directory.to_owned()));
        health.is_frozen = true;
    } else if opened.serving.engine == EngineKind::Sqlite
        && let Err(error) = connection.probe_write_lock().await
    {
        health.incidents.push(Incident::DatabaseLocked(error_reason(&error)));
        health.is_frozen = true;
    }

    if may_be_evicted {
        health.incidents.push(Incident::RedisEvicts);
    }

    if let Some(loss) = loss.filter(|loss| now < loss.at + DAY_MS) {
        let (reason, since) = (loss.reason, Some(loss.at));
        health.incidents.push(Incident::DataLost { reason, since });
    } else if opened.is_absent() && connection.loss_advisory().is_some() {
        let reason = "Redis no longer has this workspace; all earlier data is lost".to_owned();
        health.incidents.push(Incident::DataLost { reason, since: None });
    }
    Ok(health)
}

#[boxed]
async fn read_queues(connection: &Connection, store: &Store, workers: &[LiveWorker]) -> Result<Vec<ReadyQueue>> {
    // No other process may be left to notice that a sleep or a retry's delay has ended.
    if workers.is_empty()
        && let Err(error) = connection.process_overdue_work().await
    {
        tracing::debug!(%error, "could not wake the tasks that are due");
    }
    store.ready_queues().await
}

/// A deploy can park every task of one handler at once.
fn group_parked(tasks: Vec<ParkedTask>) -> impl Iterator<Item = Incident> {
    let mut by_tag: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for task in tasks {
        by_tag.entry(task.tag.clone()).or_default().push(task);
    }
    by_tag.into_values().map(Incident::ParkedTasks)
}

fn find_crash_loops(tags: &[TagHealth], now: WallMs, threshold: u64) -> Vec<Incident> {
    let since = now.saturating_sub(threshold.saturating_mul(CRASH_WINDOWS));

    // A worker with several tags is reported once.
    let mut by_crashes: BTreeMap<Vec<WallMs>, Vec<&TagRuns>> = BTreeMap::new();
    for TagHealth { recent, .. } in tags {
        let crashes = Vec::from_iter(recent.crashes.iter().copied().filter(|at| *at >= since));
        by_crashes.entry(crashes).or_default().push(recent);
    }
    by_crashes.retain(|crashes, _| crashes.len() >= SEVERAL);

    // Only name the tags that were running, unless the workers were idle.
    let was_running = |runs: &&TagRuns| runs.run_crashes.last() >= Some(&since);
    for all in by_crashes.values_mut().filter(|all| all.iter().any(was_running)) {
        all.retain(was_running);
    }

    let describe = |(crashes, all): (_, Vec<&TagRuns>)| Incident::CrashLoop {
        tags: all.iter().map(|runs| runs.tag.clone()).collect(),
        worker: all[0].crashed_worker.clone(),
        reason: all[0].crash_reason.clone(),
        crashes,
    };
    by_crashes.into_iter().map(describe).collect()
}

/// Reports a tag that keeps failing.
fn find_failing(health: &TagHealth, now: WallMs) -> Option<Incident> {
    let since = health.failing_since?;
    let Setback {
        run,
        reason,
        is_dealt_with,
    } = health.setback.clone()?;

    if is_dealt_with || run.at + DAY_MS <= now {
        return None;
    }
    Some(Incident::FailingTag {
        tag: health.recent.tag.clone(),
        since,
        task: run.task,
        reason,
    })
}

/// Returns whether a lost worker explains why these tasks are overdue.
fn has_lost_worker(tasks: &OverdueTasks, lost: &UnservedTasks) -> bool {
    let vacancy = &lost.vacancy;
    if tasks.cleanup_of.is_some() {
        return vacancy.tag == tasks.tag;
    }
    let has_tag = vacancy.tag == ANY_TAG || tasks.tags.contains(&vacancy.tag);
    has_tag && tasks.requires.iter().all(|name| vacancy.capabilities.contains(name))
}
