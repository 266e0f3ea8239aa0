//! `tasks pause`.

use agentcoord::TaskScope;
use agentcoord_caller::IfUnknown;

use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::scope::ScopeArgs;
use crate::output::pause::resume_command;
use crate::output::{Fact, Tone, logging};

/// Arguments for `tasks pause`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    scope: ScopeArgs,
    /// Why you're pausing the tasks, for `status` and the dashboard to show
    #[arg(short = 'm', long, value_name = "REASON")]
    reason: Option<String>,
}

/// Pauses tasks.
///
/// # Errors
/// `INVALID` for a bad name or reason.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let scope = TaskScope::from(args.scope);
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let connection = context.connection().await?;

    logging::start(context.options().verbose);
    let has_changed = connection.pause_tasks(&actor, &scope, args.reason).await?;

    let line = if has_changed {
        format!("paused {scope}; any that are running will finish")
    } else {
        format!("{scope} were already paused")
    };
    let fact = Fact::from_lines(vec![line], [("changed", has_changed.into())]);
    Ok(fact.with_last(Tone::Faint, format!("To continue: {}", resume_command(&scope))))
}
