//! Tells an agent about the branches that it didn't wait for.

use agentcoord_caller::IfUnknown;
use agentcoord_caller::variables::{LOCK, TEAM};
use agentcoord_land::{Listener, Reports, Seen};
use agentcoord_util::escape::escape_line;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::landings::open_queue;

use crate::terminal;

/// Prints the outcomes that the caller hasn't heard yet. If that fails, they're kept for the next command.
pub(crate) async fn announce_landings(context: &Context) {
    // A command that runs under a lock, as a check's commands do, has the agent's name but not its attention. And
    // `team` deals with its agents' landings itself.
    let is_set = |name| context.environment().variable(name).is_some();
    if context.options().quiet || is_set(LOCK) || is_set(TEAM) {
        return;
    }

    match take_reports(context).await {
        Ok(lines) => print_reports(&lines),
        Err(error) => tracing::debug!(error = error.message, "could not read the merge queue"),
    }
}

async fn take_reports(context: &Context) -> Result<Vec<String>, CliError> {
    let queue = &open_queue(context)?;
    if queue.submissions()?.iter().all(|one| one.seen != Seen::Nothing) {
        return Ok(Vec::new());
    }

    let name = match context.invocation().agent_name() {
        Some(name) => Some(name.to_owned()),
        None => identify_caller(context).await?,
    };
    let names: Vec<&str> = name.as_deref().into_iter().collect();
    let listener = Listener {
        names: &names,
        root: &context.settings().root,
    };
    Ok(Reports { queue, listener }.take()?)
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
        terminal::write_stderr(&format!("{prefix}{}\n", escape_line(line)));
    }
}
