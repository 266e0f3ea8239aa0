//! `store upgrade`: converts a workspace from an earlier version's format.

use agentcoord::backend::Connection;
use agentcoord::internal::{OnEarlierProcesses, Upgraded};
use agentcoord_caller::require_person;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Fact;
use agentcoord_views::output::text::count;

use crate::terminal::progress::Progress;

/// No arguments.
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(
    after_help = "Only this command and `agentcoord worker` convert a workspace on a shared Redis server. Any command \
        converts other workspaces. Afterwards, the earlier version can't use the workspace.\n\n\
        This checks that Redis has room, and then names any of the earlier version's processes that you have to stop. \
        One that was killed on another machine counts until its session expires, which usually takes 30 seconds. The \
        old data is kept until you run `agentcoord store prune`, or Redis runs short of memory."
)]
pub(crate) struct Args;

/// Converts the workspace, unless it's up to date.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell; `REFUSED` if Redis has no room, or an earlier version is still running;
/// `UNAVAILABLE` if a shared server is down.
pub(crate) async fn run(context: &Context, _: Args) -> Result<Fact, CliError> {
    require_person(context.settings(), "store upgrade")?;

    let upgrade = Connection::upgrade(context.settings().connection_config()?, OnEarlierProcesses::Fail);
    let Upgraded {
        has_converted,
        dropped_events,
    } = Progress::during(context, "upgrading the workspace", upgrade).await?;

    let outcome = if has_converted {
        "converted the workspace; its old data is kept until you run `agentcoord store prune`"
    } else {
        "the workspace is up to date"
    };
    let mut lines = vec![outcome.to_owned()];
    if dropped_events > 0 {
        let events = count(dropped_events, "old event");
        lines.push(format!("deleted {events}, because Redis is short of memory"));
    }

    let data = [
        ("converted", has_converted.into()),
        ("dropped_events", dropped_events.into()),
    ];
    Ok(Fact::from_lines(lines, data))
}
