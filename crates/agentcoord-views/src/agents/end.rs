//! Stops an agent's process after a person has evicted the agent.

use std::time::Duration;

use agentcoord::core::agent::Agent;
use agentcoord::internal::process::{self, Liveness};
use agentcoord_system::quote::shell_quote;
use anyhow::Context as _;

use crate::context::Context;
use crate::error::CliError;
use crate::operations::process_tree::ProcessTree;

/// How long a process gets to exit after SIGTERM before it's killed.
const KILL_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Returns whether the agent's process is running on this machine.
pub(super) fn is_running(agent: &Agent) -> bool {
    agent
        .process
        .as_ref()
        .is_some_and(|process| process::is_alive(process) == Liveness::Alive)
}

/// Stops the agent's process if `kill` is set, and otherwise notes that it's still running. A process that's shared
/// with other agents is left alone. `agents` lists the agents that were live before the eviction.
///
/// # Errors
/// Fails if the blocking task that waits for the process to exit can't complete.
pub(super) async fn stop_or_report(
    context: &Context,
    agent: &Agent,
    agents: &[Agent],
    kill: bool,
) -> Result<(), CliError> {
    let Some(process) = agent.process.as_ref().filter(|_| is_running(agent)) else {
        if kill {
            explain_nothing_killed(context, agent);
        }
        return Ok(());
    };

    let others: Vec<&str> = agents
        .iter()
        .filter(|other| other.key != agent.key && other.process.as_ref() == Some(process))
        .map(|other| other.name.as_str())
        .collect();

    let pid = process.pid;
    if !others.is_empty() {
        context.note(&format!(
            "left process {pid} running, because it also runs {}",
            others.join(", ")
        ));
    } else if kill {
        let process = process.clone();
        let ended = tokio::task::spawn_blocking(move || ProcessTree::new(Some(process)).stop(KILL_GRACE_PERIOD)).await;
        ended.context("could not stop the process")?;
    } else {
        let name = shell_quote(&agent.name);
        context.note(&format!(
            "the agent's process {pid} is still running; to stop it: agentcoord agents evict {name} --kill -m WHY"
        ));
    }
    Ok(())
}

fn explain_nothing_killed(context: &Context, agent: &Agent) {
    if agent.process.is_none() {
        context.note("the agent has no known process, so nothing was killed");
    } else if agent.host != agentcoord::internal::machine_name() {
        context.note(&format!("the agent's process is on {}; stop it there", agent.host));
    }
}
