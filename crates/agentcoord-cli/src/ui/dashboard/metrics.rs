//! Exposes the numbers from `status` in Prometheus's text format.

use std::fmt;

use anyhow::Context as _;
use serde_json::Value;

use super::html::lists::AGENT_STATES;
use crate::error::CliError;
use crate::output::Meta;
use crate::ui::runner::{CommandLine, CommandRunner};

/// Reads the current metrics, formatted for Prometheus.
pub(super) async fn read_metrics(runner: CommandRunner<'_>) -> Result<String, CliError> {
    // Take the numbers from the command, so that they match what people see.
    let status = runner.run(&CommandLine::new("status")).await?;
    let event_count = runner.context().store().await?.state().await?.csn.0;
    let meta = runner.context().meta().await;

    let status: Value = status
        .json()
        .and_then(|json| serde_json::from_str(&json))
        .context("could not read the status as JSON")?;

    Ok(build_metrics(&status, event_count, &meta)
        .iter()
        .map(Metric::to_string)
        .collect())
}

fn build_metrics(status: &Value, event_count: u64, meta: &Meta) -> [Metric; 7] {
    let agents =
        AGENT_STATES.map(|state| Sample::labelled("state", state, count_items(&status["agents"], "state", state)));
    let locks = samples_by_state(&status["locks"]);
    let tasks = samples_by_state(&status["tasks"]);
    let approvals = Sample::unlabelled(count_items(&status["needs"], "kind", "approval"));
    let events = Sample::unlabelled(event_count);
    let backend = Sample::labelled("engine", meta.backend.unwrap_or("none"), 1);
    let degraded = Sample::unlabelled(meta.degraded.unwrap_or(false).into());

    [
        Metric::gauge("agents", "Number of agents with a session, by state.", agents),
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
            writeln!(f, "{name}{labels} {value}")?;
        }
        Ok(())
    }
}

struct Sample {
    /// The labels with their braces, or nothing.
    labels: String,
    value: u64,
}

impl Sample {
    fn unlabelled(value: u64) -> Self {
        Self {
            labels: String::new(),
            value,
        }
    }

    fn labelled(label: &str, label_value: &str, value: u64) -> Self {
        Self {
            labels: format!("{{{label}=\"{label_value}\"}}"),
            value,
        }
    }
}
