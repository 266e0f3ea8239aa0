//! `tasks release`: returns a claimed task to the queue, now or after a delay.

use std::time::Duration;

use agentcoord::core::task::{ReleaseTask, SnoozeTask, TaskReason};
use agentcoord::internal::redact_error;
use agentcoord_caller::is_agent;
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::tasks::lookup::assign_task;
use agentcoord_views::tasks::view::OneTask;

use crate::operations::tasks::claimed::{ClaimSelector, ClaimedTask};

/// Arguments for `tasks release`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    claim: ClaimSelector,
    /// Snooze the task, so that nobody can claim it for this long; the attempt doesn't count
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    delay: Option<Duration>,
    /// Why the task is snoozed; shown as its note
    #[arg(short = 'm', long, value_name = "REASON", requires = "delay")]
    reason: Option<String>,
}

/// Releases the task. Fails with `STALE` if the caller hasn't claimed it.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    // People have no claims of their own, but may release any agent's. Only the claim's holder can snooze it.
    let may_release_any = args.delay.is_none() && args.claim.token.is_none() && !is_agent(context.settings());

    let task = match ClaimedTask::find(context, &args.claim).await {
        Ok(task) => task,
        Err(error) if may_release_any && error.is_missing_claim() => {
            return assign_task(context, &args.claim.id, None).await.map(OneTask::brief);
        }
        Err(error) => return Err(error.into()),
    };

    let key = task.key.clone();
    let token = task.token;
    let released = match args.delay {
        None => task.change(context, ReleaseTask { key, token }).await?,
        Some(delay) => {
            let body = SnoozeTask {
                key,
                token,
                delay: duration::millis(delay),
                reason: args.reason.as_deref().map(redact_error),
                task_reason: TaskReason::Plain,
            };
            task.change(context, body).await?
        }
    };
    Ok(OneTask::brief(released))
}
