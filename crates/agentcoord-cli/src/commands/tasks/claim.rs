//! `tasks claim`: claims the next task, or a specific one.

use std::time::Duration;

use agentcoord::Error;
use agentcoord::core::task::{ClaimTask, Task};
use agentcoord_caller::IfUnknown;
use agentcoord_system::quote::shell_quote;
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::landings::Repository;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::Render;
use agentcoord_views::output::text::task_label;

use super::view::MaybeTask;
use crate::operations::tasks::next::{Wait, claim_task};

/// Which task, and how long to wait for it.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Task ID, unique prefix, or an issue number such as '#42' [default: the next task]
    #[arg(conflicts_with_all = ["tags", "wait"])]
    id: Option<String>,
    /// Only claim tasks with this tag; repeat to match any of several
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// Wait up to this long for a task; 0 fails immediately
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Option<Duration>,
    /// Stop waiting once there's nothing to claim, nothing is scheduled, and no other agent is working on a task
    #[arg(long, requires = "wait")]
    until_empty: bool,
    /// How long the claim lasts unless it's extended [default: the task's --ttl, or 1h]
    #[arg(long = "ttl", value_name = "DURATION")]
    #[arg(value_parser = duration::parse_positive, allow_hyphen_values = true)]
    lease: Option<Duration>,
    /// Also switch this worktree to a branch for the task. Landing that branch completes the task [default name: based
    /// on the task's title]
    #[arg(long, value_name = "NAME", num_args = 0..=1, default_missing_value = "")]
    branch: Option<String>,
    /// Start the branch on top of this one, such as a branch that's still in the merge queue [default: main]
    #[arg(long, value_name = "BRANCH", requires = "branch")]
    from: Option<String>,
}

/// Suggests `--tag`, in case the argument was meant as a tag.
fn suggest_tag(error: CliError, word: &str) -> CliError {
    if word.starts_with('#') {
        return error;
    }
    error.next(
        "claim by tag",
        format!("agentcoord tasks claim --tag {}", shell_quote(word)),
    )
}

/// Adds next steps if a task that was requested by ID can't be claimed.
fn explain_refusal(error: Error, typed_id: Option<&str>) -> CliError {
    match (&error, typed_id) {
        (Error::Held { .. } | Error::WrongState { .. }, Some(id)) => CliError::from(error)
            .next("show the task", format!("agentcoord tasks show {}", shell_quote(id)))
            .next("claim another task", "agentcoord tasks claim"),
        _ => error.into(),
    }
}

/// Claims a task.
///
/// # Errors
/// `HELD` if the requested task is already claimed, `WRONG_STATE` if it isn't pending, or `REFUSED` if the agent lacks
/// a required capability.
pub(crate) async fn run(context: &Context, args: Args) -> Result<MaybeTask, CliError> {
    context.allow_backend_wait(args.wait.unwrap_or_default());

    // With --branch, make sure that the switch is possible before anything is claimed.
    let repository = args.branch.as_ref().map(|_| Repository::open(context)).transpose()?;
    let queue = repository.as_ref().map(|repository| repository.land_context(context));
    // A bare --branch is parsed as an empty name, and the branch is then named after the task.
    let branch_name = args.branch.as_deref().filter(|name| !name.is_empty());
    let from = args.from.as_deref();
    if let Some(queue) = queue {
        queue.ensure_can_switch(branch_name, from).await?;
    }

    let caller = context.invocation().caller(IfUnknown::Register).await?;
    let mut body = ClaimTask::new(args.tags);
    if let Some(id) = &args.id {
        let detail = find_task(context, id).await.map_err(|error| suggest_tag(error, id))?;
        body.id = Some(detail.task.key);
    }
    body.lease = args.lease.map(duration::millis);

    let store = context.store().await?;
    let wait = Wait {
        limit: args.wait,
        until_empty: args.until_empty,
    };
    let claim = claim_task(context, &caller, body, wait);
    let (claimed, held) = tokio::join!(biased; claim, store.tasks().of_session(&caller.session));
    let outcome = claimed?.map_err(|error| explain_refusal(error, args.id.as_deref()))?;

    let claimed = match queue {
        Some(queue) => MaybeTask::on_branch(outcome, queue, branch_name, from).await?,
        None => outcome.into(),
    };

    mention_other_claims(context, &caller.name, &held?, &claimed.ids());
    Ok(claimed)
}

/// Reminds an agent that has just claimed a task of the other tasks that it holds, in case it has forgotten them.
fn mention_other_claims(context: &Context, agent: &str, held: &[Task], just_claimed: &[String]) {
    if just_claimed.is_empty() {
        return;
    }

    let others: Vec<String> = held
        .iter()
        .filter(|task| !just_claimed.contains(&task.key))
        .map(|task| task_label(&task.key, &task.title))
        .collect();
    if !others.is_empty() {
        context.note(&format!("{agent} has other claimed tasks: {}", others.join(", ")));
    }
}
