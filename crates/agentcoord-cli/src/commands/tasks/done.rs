//! `tasks done`.

use agentcoord::core::task::{CompleteTask, SettleTask};
use agentcoord_caller::IfUnknown;
use serde::Serialize;

use super::held::{Held, Which};
use super::view::{MaybeTask, OneTask, went_on};
use super::{next, show};
use crate::context::{Context, input};
use crate::error::CliError;
use crate::output::{Page, Render, Taken};

/// Which claim, and the result.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    which: Which,
    /// Result: text or JSON; @FILE reads a file, - reads stdin
    #[arg(long, value_name = "TEXT|JSON", allow_hyphen_values = true)]
    result: Option<String>,
    /// Also claim the next task, and show it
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
        went_on(None, self.next.as_ref(), page);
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
/// `STALE` when the caller has not claimed the task; `INVALID` for a result that is broken JSON.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let result = args
        .result
        .map(|typed| input::json(context, "result", typed))
        .transpose()?;
    let typed = args.which.id.clone();
    let held = match Held::find(context, args.which).await {
        // A person has claimed nothing, and may have done what no agent has begun.
        Err(error) if error.code == "NO_AGENT" && result.is_none() && !args.next => {
            let actor = context.invocation().principal(IfUnknown::Fail).await?.actor;
            let done = show::changed(context, &actor, &typed, |key| SettleTask { key, note: None }).await?;
            return Ok(View { done, next: None });
        }
        held => held?,
    };
    let body = CompleteTask::new(held.key.clone(), held.id.clone(), held.token, result);
    let caller = held.caller.clone();
    let done = held.change(context, body).await?;
    let next = if args.next {
        Some(next::after(context, &caller).await?)
    } else {
        None
    };
    Ok(View { done, next })
}
