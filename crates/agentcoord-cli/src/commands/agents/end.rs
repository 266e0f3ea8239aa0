//! Stops an agent's process after a person has evicted the agent.

use std::time::{Duration, Instant};

use agentcoord::core::agent::{Agent, ProcessIdentity};
use agentcoord::process::{self, Liveness};
use agentcoord_system::quote::shell_quote;
use agentcoord_system::signals::{self, Signal};

use crate::context::Context;
use crate::error::CliError;

/// How long a process gets to exit after SIGTERM before it's killed.
const PATIENCE: Duration = Duration::from_secs(5);

/// Returns whether the agent's process is running on this machine.
pub(super) fn runs(agent: &Agent) -> bool {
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
pub(super) async fn process(context: &Context, agent: &Agent, agents: &[Agent], kill: bool) -> Result<(), CliError> {
    let Some(process) = agent.process.as_ref().filter(|_| runs(agent)) else {
        match &agent.process {
            Some(_) if kill && agent.host != agentcoord::machine_name() => {
                context.note(&format!("the agent's process is on {}; stop it there", agent.host));
            }
            None if kill => {
                context.note("the agent has no known process, so nothing was killed");
            }
            _ => {}
        }
        return Ok(());
    };
    let others: Vec<&str> = agents
        .iter()
        .filter(|other| other.key != agent.key && other.process.as_ref() == Some(process))
        .map(|other| other.name.as_str())
        .collect();
    let (pid, name) = (process.pid, &agent.name);
    if !others.is_empty() {
        context.note(&format!(
            "left process {pid} running, because it also runs {}",
            others.join(", ")
        ));
    } else if kill {
        let process = process.clone();
        let ended = tokio::task::spawn_blocking(move || end(&process)).await;
        ended.map_err(|cause| CliError::internal("could not stop the process", cause))?;
    } else {
        let name = shell_quote(name);
        context.note(&format!(
            "the agent's process {pid} is still running; to stop it: agentcoord agents evict {name} --kill -m WHY"
        ));
    }
    Ok(())
}

/// Asks a process to exit, then kills it and any of its descendants that are still running after [`PATIENCE`].
fn end(process: &ProcessIdentity) {
    let mut family = vec![process.clone()];
    // List the descendants before sending the signal, because they're reparented when the process exits.
    extend(&mut family, |_| {});
    send(process, Signal::TERM);
    // They all share one deadline. With a deadline each, a large process tree would take minutes.
    let until = Instant::now() + PATIENCE;
    family.retain(|one| !process::ends_within(one, until.saturating_duration_since(Instant::now())));
    // A stopped process can't spawn children, so nothing escapes.
    extend(&mut family, |one| send(one, Signal::STOP));
    family.iter().for_each(|one| send(one, Signal::KILL));
}

/// Adds all descendants of the processes in `family`. Calls `before` on each process before listing its children.
fn extend(family: &mut Vec<ProcessIdentity>, before: impl Fn(&ProcessIdentity)) {
    let mut at = 0;
    while let Some(parent) = family.get(at) {
        before(parent);
        let children = process::all().into_iter().filter(|one| one.parent == parent.pid);
        let children: Vec<_> = children.filter_map(|one| process::of(one.pid)).collect();
        family.extend(
            children
                .into_iter()
                .filter(|child| !family.contains(child))
                .collect::<Vec<_>>(),
        );
        at += 1;
    }
}

/// Sends a signal to a process, unless it has exited.
fn send(process: &ProcessIdentity, signal: Signal) {
    // The identity includes the process's start time, because the PID alone may have been reused by now.
    if process::is_alive(process) == Liveness::Alive {
        signals::send(process.pid, signal);
    }
}
