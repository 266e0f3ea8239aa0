//! Runs what a person decides about a team's work: to ask for a change, to drop a result, or to land the run.

use agentcoord_git::Git;
use agentcoord_team::DiffLine;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::feedback::{describe_dropped, describe_told, drop_result, find_target, tell};
use agentcoord_views::operations::runs::read_run;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::panes::Loaded;
use futures_util::future::LocalBoxFuture;
use maud::Html;

use crate::html::feedback::render_outcome;
use crate::html::output::to_full_page;

/// Lands the run that has this branch. The program supplies it, because a landing starts processes and handles signals.
pub type LandRun = for<'a> fn(&'a Context, &str) -> LocalBoxFuture<'a, Loaded>;

pub(crate) async fn send_message(
    context: &Context,
    id: &str,
    text: &str,
    allows_secrets: bool,
) -> Result<Html, CliError> {
    let target = find_target(context, id).await?;
    let told = tell(context, &target, text, allows_secrets).await?;
    Ok(render_outcome(&[describe_told(&told)]))
}

/// Returns the ID of the task that has changed this line, or else the run's branch. A request about the line goes there,
/// so that it's dropped together with that task.
pub(crate) async fn find_addressee(
    context: &Context,
    branch: &str,
    line: Option<&DiffLine>,
) -> Result<String, CliError> {
    let Some(line) = line else { return Ok(branch.to_owned()) };
    let run = read_run(context, branch).await?;
    let task = line.find_task(&Git::at(&context.settings().root), &run)?;
    Ok(task.map_or_else(|| branch.to_owned(), |task| task.name.id.clone()))
}

pub(crate) async fn drop_task(context: &Context, id: &str) -> Result<Html, CliError> {
    let task = find_task(context, id).await?.task;
    // Nothing cancels this early. It's only interrupted if the server stops.
    let dropped = drop_result(context, &task, std::future::pending()).await?;
    Ok(render_outcome(&describe_dropped(&dropped)))
}

/// Lands a run's branch, provided that it's still at `shown_tip`, the commit that the page showed. That way, nobody lands
/// work that they haven't seen.
pub(crate) async fn land_run(
    context: &Context,
    land: LandRun,
    branch: &str,
    shown_tip: Option<&str>,
) -> Result<Html, CliError> {
    let tip = read_run(context, branch).await?.tip;
    let is_as_shown = tip.is_some_and(|tip| Some(tip.as_str()) == shown_tip);
    if !is_as_shown {
        let message = format!("{branch} has changed since the page showed it, so take another look");
        return Err(CliError::new(Exit::Refused, "REFUSED", message));
    }

    let landed = land(context, branch).await?;
    let page = to_full_page(landed.as_ref());
    let mut lines: Vec<String> = page.lines().into_iter().map(|(_, line)| line).collect();
    lines.extend(context.take_notes());

    match landed.exit() {
        Exit::Done => Ok(render_outcome(&lines)),
        exit => Err(CliError::new(exit, "REFUSED", lines.join(" "))),
    }
}
