//! The end of an agent's process, after a person has ended its session.

use std::time::{Duration, Instant};

use agentcoord::core::agent::{Agent, ProcessIdentity};
use agentcoord::process::{self, Liveness};
use agentcoord_system::quote::shell_quote;
use agentcoord_system::signals::{self, Signal};

use crate::context::Context;
use crate::error::CliError;

/// Time between the signal that ends a process and its kill.
const PATIENCE: Duration = Duration::from_secs(5);

/// Returns whether the process of an agent runs on this machine.
pub(super) fn runs(agent: &Agent) -> bool {
    agent
        .process
        .as_ref()
        .is_some_and(|process| process::is_alive(process) == Liveness::Alive)
}

/// Ends the process of an agent, or says that it goes on. `agents` are those that lived before. A process that has other
/// agents too is left alone.
///
/// # Errors
/// When no thread can wait for the end.
pub(super) async fn process(context: &Context, agent: &Agent, agents: &[Agent], kill: bool) -> Result<(), CliError> {
    let Some(process) = agent.process.as_ref().filter(|_| runs(agent)) else {
        match &agent.process {
            Some(_) if kill && agent.host != agentcoord::machine_name() => {
                context.note(&format!("its process runs on {}; end it there", agent.host));
            }
            None if kill => {
                context.note("no process is known for it, so none was ended");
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
            "its process {pid} goes on, because it also runs {}",
            others.join(", ")
        ));
    } else if kill {
        let process = process.clone();
        let ended = tokio::task::spawn_blocking(move || end(&process)).await;
        ended.map_err(|cause| CliError::internal("the process was not ended", cause))?;
    } else {
        let name = shell_quote(name);
        context.note(&format!(
            "its process {pid} still runs; to end it: agentcoord agents evict {name} --kill -m WHY"
        ));
    }
    Ok(())
}

/// Asks a process to end, and kills what still runs of it and below it after [`PATIENCE`].
fn end(process: &ProcessIdentity) {
    let mut family = vec![process.clone()];
    // Listed before the signal: the children of an ended process get another parent.
    extend(&mut family, |_| {});
    send(process, Signal::TERM);
    // All of them share one deadline. With one for each, a large family would take minutes.
    let until = Instant::now() + PATIENCE;
    family.retain(|one| !process::ends_within(one, until.saturating_duration_since(Instant::now())));
    // A stopped process starts no other, so none escapes.
    extend(&mut family, |one| send(one, Signal::STOP));
    family.iter().for_each(|one| send(one, Signal::KILL));
}

/// Adds the processes below those of a family. `before` gets each one before its children are listed.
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

/// Sends a signal to a process, unless it has ended.
fn send(process: &ProcessIdentity, signal: Signal) {
    // The identity has the start time of the process. An id alone may belong to another process by now.
    if process::is_alive(process) == Liveness::Alive {
        signals::send(process.pid, signal);
    }
}
