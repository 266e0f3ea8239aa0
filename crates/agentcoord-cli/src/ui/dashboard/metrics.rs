//! The numbers of `status` in the text format of Prometheus.

use serde_json::Value;

use super::lists::STATES;
use crate::commands::panes;
use crate::context::Context;
use crate::error::CliError;

/// Reads the numbers.
///
/// # Errors
/// When the engine cannot be reached.
pub(super) async fn read(context: &Context) -> Result<String, CliError> {
    // The numbers come from the command, so they are those that people see.
    let status = panes::run(context, &["status".to_owned()]).await?;
    let events = context.store().await?.state().await?.csn.0;
    let meta = context.meta().await;
    let failed = |cause| CliError::internal("the status cannot be read as JSON", cause);
    let status: Value = serde_json::from_str(&status.json().map_err(failed)?).map_err(failed)?;
    let count = |list: &str, field: &str, word: &str| {
        status[list]
            .as_array()
            .into_iter()
            .flatten()
            .filter(|item| item[field] == word)
            .count()
    };
    let numbers = |noun: &str| -> Vec<(String, u64)> {
        let all = status[noun].as_object().into_iter().flatten();
        all.map(|(state, number)| (format!("state=\"{state}\""), number.as_u64().unwrap_or(0)))
            .collect()
    };
    let agents = STATES.map(|state| (format!("state=\"{state}\""), count("agents", "state", state) as u64));
    let engine = format!("engine=\"{}\"", meta.backend.unwrap_or("none"));
    let one = |number: u64| vec![(String::new(), number)];

    let mut text = String::new();
    for (name, help, kind, samples) in [
        ("agents", "Agents with a session.", "gauge", agents.to_vec()),
        (
            "locks",
            "Files that are locked, and requests that wait for one.",
            "gauge",
            numbers("locks"),
        ),
        ("tasks", "Tasks.", "gauge", numbers("tasks")),
        (
            "approvals_pending",
            "Approvals without a decision.",
            "gauge",
            one(count("needs", "kind", "approval") as u64),
        ),
        ("events_total", "Changes of the workspace.", "counter", one(events)),
        ("engine_info", "The engine that serves.", "gauge", vec![(engine, 1)]),
        (
            "degraded",
            "1 while files serve instead of Redis.",
            "gauge",
            one(meta.degraded.unwrap_or(false).into()),
        ),
    ] {
        text += &format!("# HELP agentcoord_{name} {help}\n# TYPE agentcoord_{name} {kind}\n");
        for (labels, number) in samples {
            let labels = if labels.is_empty() {
                labels
            } else {
                format!("{{{labels}}}")
            };
            text += &format!("agentcoord_{name}{labels} {number}\n");
        }
    }
    Ok(text)
}
