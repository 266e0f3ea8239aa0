//! `tasks done`.

use agentcoord::core::task::{CompleteTask, SettleTask};
use agentcoord_caller::{CallerError, IfUnknown};
use agentcoord_land::NextClaim;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::tasks::lookup::change_task;
use agentcoord_views::output::text::task_label;
use agentcoord_views::output::{Page, Render, Taken};
use agentcoord_views::tasks::view::OneTask;
use serde::Serialize;

use super::view::{MaybeTask, print_done_and_next};
use crate::operations::tasks::claimed::{ClaimSelector, ClaimedTask, FindClaimError};
use crate::operations::tasks::next::claim_next_task;
use crate::terminal::input;

/// Arguments for `tasks done`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// Task ID, unique prefix or label [default: the only task that you've claimed, unless it came from --next]
    id: Option<String>,
    /// The claim's fencing token [default: your current claim's token]
    #[arg(long, value_name = "N", requires = "id")]
    token: Option<u64>,
    /// The task's result, as text or JSON; use @FILE to read a file, or - for stdin
    #[arg(long, value_name = "TEXT|JSON", allow_hyphen_values = true)]
    result: Option<String>,
    /// Like --result, but always stored as text, even if it looks like JSON
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, conflicts_with = "result")]
    result_text: Option<String>,
    /// Also claim and show the next task
    #[arg(long)]
    next: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    #[serde(flatten)]
    done: OneTask,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<MaybeTask>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        self.done.table(page);
        print_done_and_next(None, self.next.as_ref(), page);
    }

    fn ids(&self) -> Vec<String> {
        self.next.as_ref().map_or_else(|| self.done.ids(), Render::ids)
    }

    fn taken(&self) -> Option<Taken> {
        self.next.as_ref()?.taken()
    }
}

/// Completes the task.
///
/// # Errors
/// `STALE` if the caller hasn't claimed the task, or `INVALID` if the result is malformed JSON.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let result = input::json(context, input::RESULT, args.result, args.result_text)?;

    let id = match args.id {
        Some(id) => id,
        None => infer_task(context).await?,
    };
    let claim = ClaimSelector { id, token: args.token };

    let task = match ClaimedTask::find(context, &claim).await {
        Ok(task) => task,
        // People don't hold claims, but they can complete a task that no agent has started.
        Err(FindClaimError::Caller(CallerError::NoAgent)) if result.is_none() && !args.next => {
            let actor = context.invocation().principal(IfUnknown::Fail).await?.actor;
            let settled = change_task(context, &actor, &claim.id, |key| SettleTask { key, note: None }).await?;
            return Ok(View {
                done: OneTask::brief(settled),
                next: None,
            });
        }
        Err(error) => return Err(error.into()),
    };

    let body = CompleteTask::new(task.key.clone(), task.id.clone(), task.token, result);
    let caller = task.caller.clone();
    let done = OneTask::brief(task.change(context, body).await?);

    let next = if args.next {
        Some(claim_next_task(context, &caller).await?.into())
    } else {
        None
    };
    Ok(View { done, next })
}

/// Returns the caller's only task, unless the command may be meant for the one before it. Nothing undoes a completion.
async fn infer_task(context: &Context) -> Result<String, CliError> {
    let ClaimedTask { key, title, token, .. } = ClaimedTask::find_only(context).await?;
    if NextClaim::find(context.settings(), &key, Some(token)).is_none() {
        return Ok(key);
    }

    let message = format!(
        "--next has moved you on to task {}, so name the task that's done",
        task_label(&key, &title)
    );
    let error = CliError::new(Exit::Invalid, "AMBIGUOUS", message);
    Err(error.next(
        "if you've finished this new task too",
        format!("agentcoord tasks done {key}"),
    ))
}
