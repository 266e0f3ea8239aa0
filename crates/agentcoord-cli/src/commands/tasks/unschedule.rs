//! `tasks unschedule`.

use agentcoord::core::schedule::RemoveSchedule;
use agentcoord_caller::IfUnknown;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::Fact;

/// Arguments for `tasks unschedule`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The schedule's name
    name: String,
}

/// Removes a schedule.
///
/// # Errors
/// `NOT_FOUND` for an unknown name.
pub(crate) async fn run(context: &Context, Args { name }: Args) -> Result<Fact, CliError> {
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let removed = context
        .connection()
        .await?
        .run(&actor, RemoveSchedule::new(&name))
        .await?;
    if !removed.has_changed {
        let error = CliError::new(Exit::NotFound, "NOT_FOUND", format!("no schedule `{name}`"));
        return Err(error.next("list the schedules", "agentcoord tasks schedules"));
    }

    let line = format!("removed the schedule {name}; it will come back if a program starts it again");
    Ok(Fact::new(line, &name, [("name", name.as_str().into())]))
}
