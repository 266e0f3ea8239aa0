//! Exposes the numbers from `status` and the [monitor](crate::monitor) in Prometheus's text format.

use std::fmt;
use std::time::Duration;

use agentcoord::core::record::State;
use agentcoord::core::task::TaskStatus;
use agentcoord::monitoring::attention::{Health, Incident, read_health};
use agentcoord::session::expired::list_expired;
use agentcoord::settings::keys::STUCK_AFTER;
use agentcoord_views::agents::view::{AgentView, ExpiredView};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::agents::is_merge_queue;
use agentcoord_views::operations::blocked::find_blocks;
use agentcoord_views::output::Meta;
use agentcoord_views::output::tags::TagView;
use agentcoord_views::status::Locks;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::html::lists::AGENT_STATES;
use crate::monitor::{Observed, catch_up};

/// How long a scrape waits for the monitor to read the latest events. Prometheus gives up after twice as long.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads the current metrics, formatted for Prometheus.
pub(crate) async fn read_metrics(context: &Context, observed: &watch::Receiver<Observed>) -> Result<String, CliError> {
    let (status, state) = read_status(context).await?;
    let meta = context.meta().await;

    let connection = context.connection().await?;
    let health = read_health(connection, context.settings().duration(STUCK_AFTER)).await?;
    let is_full = if connection.opened().await?.serving.degraded {
        connection.is_redis_full().await
    } else {
        health.incidents.contains(&Incident::RedisFull)
    };
    let redis_full = Metric::gauge(
        "redis_full",
        "1 while Redis refuses writes because it's out of memory, otherwise 0.",
        [Sample::unlabelled(is_full.into())],
    );

    let overdue_metrics = read_overdue_metrics(context, &health.incidents, &state).await?;
    catch_up(observed, state.csn, CATCH_UP_TIMEOUT).await;

    let status_metrics = build_status_metrics(&status, state.csn.0, &meta);
    let queue_metrics = build_queue_metrics(&observed.borrow(), &state);
    Ok(status_metrics
        .iter()
        .chain(&queue_metrics)
        .chain([&redis_full])
        .chain(&overdue_metrics)
        .chain(&build_incident_metrics(&health))
        .chain(&build_tag_metrics(&health))
        .map(Metric::to_string)
        .collect())
}

/// Reads the numbers that `status` has, without any of the tasks and approvals that it lists.
async fn read_status(context: &Context) -> Result<(Value, State), CliError> {
    let store = context.store().await?;
    let mut agents = store.agents().list(false).await?;
    if context.connection().await?.evict_ended(&agents).await {
        agents = store.agents().list(false).await?;
    }
    let (mut state, expired) = tokio::try_join!(store.state(), list_expired(&store))?;

    let lock_waiters = u64::try_from(state.counts.lock_waiters).unwrap_or(0);
    let locks = Locks::count(&agents, &find_blocks(&store, &agents).await?, lock_waiters);
    let stuck_after = context.settings().duration(STUCK_AFTER);
    agents.retain(|agent| !is_merge_queue(agent));

    let status = json!({
        "agents": Vec::from_iter(agents.into_iter().map(|agent| AgentView::new(agent, stuck_after))),
        "expired": Vec::from_iter(expired.into_iter().map(ExpiredView::from)),
        "locks": locks,
        "tasks": Value::from_iter(TaskStatus::ALL.map(|status| (status.word(), *status.counter(&mut state.counts)))),
        "approvals": state.counts.approvals,
    });
    Ok((status, state))
}

/// Reads whether work is starting on time.
async fn read_overdue_metrics(
    context: &Context,
    incidents: &[Incident],
    state: &State,
) -> Result<[Metric; 3], CliError> {
    let is_queue = |incident: &&Incident| matches!(incident, Incident::NoWorker(_) | Incident::OverdueTasks(_));
    let queues = incidents.iter().filter(is_queue).count();

    let (mut lateness, mut last_runs) = (Vec::new(), Vec::new());
    for schedule in context.store().await?.schedules().await? {
        let sample = |millis: u64| Sample::labelled("schedule", &schedule.name, millis / 1_000);
        lateness.push(sample(state.clock.wall.saturating_sub(schedule.next_run)));
        last_runs.extend(schedule.last_run.map(sample));
    }

    Ok([
        Metric::gauge(
            "overdue_queues",
            "Number of tags whose ready tasks have no worker, or only stalled ones.",
            [Sample::unlabelled(queues as u64)],
        ),
        Metric::gauge(
            "schedule_overdue_seconds",
            "How long ago a schedule's next run was due, or 0 if it isn't due yet.",
            lateness,
        ),
        Metric::gauge(
            "schedule_last_run_timestamp_seconds",
            "When a schedule last created a task.",
            last_runs,
        ),
    ])
}

fn build_incident_metrics(health: &Health) -> [Metric; 7] {
    let gauge = |name, help, is_match: fn(&&Incident) -> bool| {
        let count = health.incidents.iter().filter(is_match).count();
        Metric::gauge(name, help, [Sample::unlabelled(count as u64)])
    };
    [
        gauge(
            "redis_refusing_writes",
            "1 while Redis refuses all writes, otherwise 0.",
            |incident| matches!(incident, Incident::RedisRefusesWrites(_)),
        ),
        gauge(
            "data_lost",
            "1 for a day after the backend has lost data, otherwise 0.",
            |incident| matches!(incident, Incident::DataLost { .. }),
        ),
        gauge(
            "crash_loops",
            "Number of tags whose workers keep crashing.",
            |incident| matches!(incident, Incident::CrashLoop { .. }),
        ),
        gauge(
            "failing_tags",
            "Number of tags whose runs keep failing, and that aren't overdue.",
            |incident| matches!(incident, Incident::FailingTag { .. }),
        ),
        gauge(
            "skipping_schedules",
            "Number of schedules that are held up by their last task.",
            |incident| matches!(incident, Incident::SkippingSchedule { .. }),
        ),
        gauge(
            "parked_tags",
            "Number of tags with tasks that are parked for a person.",
            |incident| matches!(incident, Incident::ParkedTasks(_)),
        ),
        gauge(
            "messages_unread",
            "1 for a day after a chat has finished with messages that no task will read, otherwise 0.",
            |incident| matches!(incident, Incident::UnreadMessages { .. }),
        ),
    ]
}

fn build_tag_metrics(health: &Health) -> [Metric; 4] {
    let (mut unwell, mut completions, mut endings, mut longest) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for view in health.tags.iter().map(TagView::from) {
        let sample = |value| Sample::labelled("tag", &view.tag, value);
        unwell.push(sample(view.concern.is_some().into()));
        completions.extend(view.last_completed.map(|at| sample(at.0 / 1_000)));
        endings.extend(
            view.recent_runs
                .iter()
                .map(|(ending, count)| sample(*count).with_label("ending", ending)),
        );
        longest.push(sample(view.running_for_ms.unwrap_or(0) / 1_000));
    }

    [
        Metric::gauge("tag_unwell", "1 while a tag looks unwell, otherwise 0.", unwell),
        Metric::gauge(
            "tag_last_completed_timestamp_seconds",
            "When a task with a tag last completed.",
            completions,
        ),
        Metric::gauge(
            "tag_recent_runs",
            "Number of a tag's recent runs, by how they ended.",
            endings,
        ),
        Metric::gauge(
            "tag_longest_run_seconds",
            "How long a tag's longest current run has taken.",
            longest,
        ),
    ]
}

fn build_queue_metrics(observed: &Observed, state: &State) -> [Metric; 5] {
    let totals = observed.queue.totals();

    // While the monitor is behind, its oldest task may have been claimed long ago.
    let mut age = Vec::new();
    if observed.has_reached(state.csn) {
        let now = state.clock.wall;
        let since = observed.queue.oldest_ready_since().unwrap_or(now);
        age.push(Sample::seconds(Duration::from_millis(now.saturating_sub(since))));
    }

    [
        Metric::gauge(
            "oldest_ready_task_age_seconds",
            "How long the oldest ready task has been waiting for a worker, or 0 if there is none.",
            age,
        ),
        Metric::counter(
            "tasks_completed_total",
            "Total number of tasks that completed.",
            [Sample::unlabelled(totals.completed)],
        ),
        Metric::counter(
            "tasks_failed_total",
            "Total number of tasks that became failed or dead.",
            [Sample::unlabelled(totals.failed)],
        ),
        Metric::counter(
            "task_attempts_failed_total",
            "Total number of failed attempts, including those that were retried, by cause.",
            [
                Sample::labelled("cause", "error", totals.failed_attempts),
                Sample::labelled("cause", "worker_lost", totals.lost_attempts),
            ],
        ),
        Metric::counter(
            "events_missed_total",
            "Total number of events that left the log before they could be counted.",
            [Sample::unlabelled(observed.missed_events)],
        ),
    ]
}

fn build_status_metrics(status: &Value, event_count: u64, meta: &Meta) -> [Metric; 8] {
    let agents =
        AGENT_STATES.map(|state| Sample::labelled("state", state, count_items(&status["agents"], "state", state)));
    let expired = ["running", "exited", "unknown"]
        .map(|state| Sample::labelled("process", state, count_items(&status["expired"], "process", state)));
    let locks = samples_by_state(&status["locks"]);
    let tasks = samples_by_state(&status["tasks"]);
    let approvals = Sample::unlabelled(status["approvals"].as_u64().unwrap_or(0));
    let events = Sample::unlabelled(event_count);
    let backend = Sample::labelled("engine", meta.backend.unwrap_or("none"), 1);
    let degraded = Sample::unlabelled(meta.degraded.unwrap_or(false).into());

    [
        Metric::gauge("agents", "Number of agents with a session, by state.", agents),
        Metric::gauge(
            "agents_expired",
            "Number of processes that lost their session in the last hour and haven't returned.",
            expired,
        ),
        Metric::gauge("locks", "Number of locked files and waiting lock requests.", locks),
        Metric::gauge("tasks", "Number of tasks, by state.", tasks),
        Metric::gauge(
            "approvals_pending",
            "Number of approvals awaiting a decision.",
            [approvals],
        ),
        Metric::counter("events_total", "Total number of events in the workspace.", [events]),
        Metric::gauge("engine_info", "The active backend.", [backend]),
        Metric::gauge(
            "degraded",
            "1 while SQLite is standing in for Redis, otherwise 0.",
            [degraded],
        ),
    ]
}

/// Counts the objects in a JSON array whose `field` has this value.
fn count_items(array: &Value, field: &str, value: &str) -> u64 {
    let items = array.as_array().into_iter().flatten();
    items.filter(|item| item[field] == value).count() as u64
}

/// Converts a JSON object that maps states to counts.
fn samples_by_state(counts: &Value) -> Vec<Sample> {
    let entries = counts.as_object().into_iter().flatten();
    entries
        .map(|(state, count)| Sample::labelled("state", state, count.as_u64().unwrap_or(0)))
        .collect()
}

struct Metric {
    name: &'static str,
    help: &'static str,
    metric_type: &'static str,
    samples: Vec<Sample>,
}

impl Metric {
    fn gauge(name: &'static str, help: &'static str, samples: impl Into<Vec<Sample>>) -> Self {
        Self {
            name,
            help,
            metric_type: "gauge",
            samples: samples.into(),
        }
    }

    fn counter(name: &'static str, help: &'static str, samples: impl Into<Vec<Sample>>) -> Self {
        Self {
            metric_type: "counter",
            ..Self::gauge(name, help, samples)
        }
    }
}

impl fmt::Display for Metric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = format!("agentcoord_{}", self.name);
        writeln!(f, "# HELP {name} {}", self.help)?;
        writeln!(f, "# TYPE {name} {}", self.metric_type)?;

        for Sample { labels, value } in &self.samples {
            if labels.is_empty() {
                writeln!(f, "{name} {value}")?;
            } else {
                writeln!(f, "{name}{{{}}} {value}", labels.join(","))?;
            }
        }
        Ok(())
    }
}

struct Sample {
    labels: Vec<String>,
    value: f64,
}

impl Sample {
    fn unlabelled(value: u64) -> Self {
        Self {
            labels: Vec::new(),
            value: value as f64,
        }
    }

    fn seconds(duration: Duration) -> Self {
        Self {
            labels: Vec::new(),
            value: duration.as_millis() as f64 / 1000.0,
        }
    }

    fn labelled(label: &str, label_value: &str, value: u64) -> Self {
        Self::unlabelled(value).with_label(label, label_value)
    }

    fn with_label(mut self, label: &str, value: &str) -> Self {
        let value = value.replace('\\', "\\\\").replace('"', "\\\"");
        self.labels.push(format!("{label}=\"{value}\""));
        self
    }
}
