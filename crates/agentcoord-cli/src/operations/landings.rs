//! What commands other than `land` tell an agent about the branches that it queued with `land --no-wait`.

use std::time::Duration;

use agentcoord::escape::escape_line;
use agentcoord_caller::IfUnknown;
use agentcoord_caller::variables::LOCK;
use agentcoord_land::{HeldTask, Listener, Queue, Reports};

use crate::context::Context;
use crate::error::CliError;
use crate::output;

const FAILURE_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Prints the outcomes that the caller hasn't heard yet. If that fails, they're kept for the next command.
pub(crate) async fn announce_landings(context: &Context) {
    // A command that runs under a lock, as a check's commands do, has the agent's name but not its attention.
    if context.options().quiet || context.environment().variable(LOCK).is_some() {
        return;
    }

    match take_reports(context).await {
        Ok(lines) => print_reports(&lines),
        Err(error) => tracing::debug!(error = error.message, "could not read the merge queue"),
    }
}

/// Resolves once a landing of `agent` has failed, which is a reason to stop waiting for other work.
pub(crate) async fn wait_for_failed_landing(context: &Context, agent: &str) {
    let names = [agent];
    let reports = Reports::open(Listener {
        names: &names,
        root: &context.settings().root,
    });

    // A queue that can't be read says nothing about failures, so the wait continues.
    while !reports.has_failure().unwrap_or(false) {
        tokio::time::sleep(FAILURE_POLL_INTERVAL).await;
    }
}

/// Lists the tasks that `agent` has handed to the merge queue, each with its branch.
pub(crate) fn list_queued_tasks(context: &Context, agent: &str) -> Vec<(HeldTask, String)> {
    // This only adds explanations to other output, and `land` reports a queue that can't be read.
    let queue = Queue::locate(&context.settings().root);
    queue.queued_tasks(agent).unwrap_or_default()
}

async fn take_reports(context: &Context) -> Result<Vec<String>, CliError> {
    let root = &context.settings().root;
    if Queue::locate(root).pending_handoffs()?.is_empty() {
        return Ok(Vec::new());
    }

    let name = match context.invocation().agent_name() {
        Some(name) => Some(name.to_owned()),
        None => identify_caller(context).await?,
    };
    let names: Vec<&str> = name.as_deref().into_iter().collect();
    Ok(Reports::open(Listener { names: &names, root }).take()?)
}

/// Finds the caller's name without registering it, for commands that don't need to know who is calling.
async fn identify_caller(context: &Context) -> Result<Option<String>, CliError> {
    match context.invocation().find_caller(IfUnknown::Fail).await {
        Ok(caller) => Ok(caller.map(|caller| caller.name)),
        Err(agentcoord_caller::CallerError::SessionEnded(_)) => Ok(context.settings().agent().map(str::to_owned)),
        Err(error) => Err(error.into()),
    }
}

/// These don't go through [`Context::note`], which would drop the steps that two reports have in common.
fn print_reports(lines: &[String]) {
    for line in lines {
        let prefix = if line.starts_with(' ') { "" } else { "note: " };
        output::complain(&format!("{prefix}{}\n", escape_line(line)));
    }
}
