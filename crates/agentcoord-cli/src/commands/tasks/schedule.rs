//! `tasks schedule`.

use std::time::Duration;

use agentcoord::flow::Scheduler;
use agentcoord_caller::IfUnknown;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::{Fact, Stamp};

use super::fields::TaskFields;
use crate::process::Signals;

/// Someone may be waiting for this command to exit after `tasks unschedule`.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Arguments for `tasks schedule`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Any number of processes can run the same schedule, and each occurrence gets one task.")]
pub(crate) struct Args {
    /// The schedule's name
    name: String,
    /// When to add the task, as in '0 9 * * 1-5' (09:00 on weekdays) or @hourly
    #[arg(long, value_name = "EXPRESSION")]
    cron: String,
    /// The time zone, such as America/New_York
    #[arg(long, default_value = "UTC")]
    zone: String,
    /// Skip a run while the last one's task is unfinished
    #[arg(long)]
    skip_if_unfinished: bool,
    #[command(flatten)]
    task: TaskFields,
}

/// Runs a schedule until it's removed, or a signal arrives.
///
/// # Errors
/// `INVALID` for a bad name, expression, zone or task.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let name = args.name;
    let scheduler = Scheduler::new(name.clone(), args.cron, args.zone, args.task.into_task(context)?)?
        .skip_if_unfinished(args.skip_if_unfinished)
        .check_every(CHECK_INTERVAL);

    context.start_logging();
    let mut signals = Signals::catch_termination()?;
    let connection = context.long_lived_connection().await?;
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;

    let next = Stamp(scheduler.start(connection, &actor).await?.next_run).ahead();
    context.note(&format!("{name}'s next task is due {next}; keep this command running"));

    let (exit, line) = tokio::select! {
        () = scheduler.run(connection) => (Exit::Done, format!("the schedule {name} has been removed")),
        exit = signals.next() => (exit, format!("stopped running the schedule {name}")),
        never = context.run_upkeep() => match never {},
    };
    Ok(Fact::new(line, &name, [("name", name.as_str().into())]).with_exit(exit))
}
