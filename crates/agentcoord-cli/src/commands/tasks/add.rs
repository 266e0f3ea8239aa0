//! `tasks add`.

use std::time::Duration;

use agentcoord::core::limits;
use agentcoord::core::op::Actor;
use agentcoord::core::task::facts::run::is_plan_tag;
use agentcoord::core::task::{Backoff, CreateTaskBatch, NewTask, Task, TaskSpec};
use agentcoord_caller::{IfUnknown, is_agent};
use agentcoord_hooks::{TaskActivity, track_tasks};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::{duration, priority};
use futures_util::future::try_join_all;

use super::view::OneTask;
use crate::clock::moment;
use crate::context::{Context, input};
use crate::error::CliError;
use crate::number;
use crate::operations::runs::list_unfinished_runs;
use crate::operations::tasks::id::resolve_task_id;
use crate::operations::tasks::lookup::find_task;
use crate::output::Stamp;

/// Arguments for `tasks add`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A one-line title
    title: String,
    /// A longer description, or - to read it from stdin
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    description: Option<String>,
    /// Set the priority: a number (1 to 5), a word (low, normal, high) or P0 to P4. The highest is 5, or P0
    #[arg(long, value_name = "N", default_value = "3", value_parser = priority::parse)]
    #[arg(allow_negative_numbers = true)]
    priority: u8,
    /// Add a tag that `tasks claim --tag` can filter on (repeatable)
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// Put the task in a group, such as chat/42, whose tasks run one at a time and in order
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Let this many of the group's tasks run at once, taking turns with other groups [default: 1]
    #[arg(long, value_name = "N", requires = "group", allow_negative_numbers = true)]
    #[arg(value_parser = number::between::<u32>(1, limits::GROUP_LIMIT))]
    group_limit: Option<u32>,
    /// Only let agents with this capability claim the task; repeat to require several
    #[arg(long, value_name = "WORD")]
    requires: Vec<String>,
    /// Block the task until this other task is completed (repeatable)
    #[arg(long, value_name = "ID")]
    depends_on: Vec<String>,
    /// Declare a path that the task will change (repeatable). Agents prefer tasks that don't overlap with anyone else's
    /// work
    #[arg(long, value_name = "PATH")]
    touches: Vec<String>,
    /// Delay the task until a time (2026-01-31T12:00:00Z) or by a duration (2h)
    #[arg(long, value_name = "TIME|DURATION", value_parser = moment::parse_future, allow_hyphen_values = true)]
    not_before: Option<Stamp>,
    /// Maximum number of attempts [default: 3]
    #[arg(long, value_name = "N")]
    max_attempts: Option<u32>,
    /// Delay before the first retry, doubling after each failure up to 10m; 0 retries immediately [default: 1s]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    backoff: Option<Duration>,
    /// How long a claim on the task lasts unless it's extended [default: 1h for `tasks claim`, unlimited for
    /// `tasks work`]
    #[arg(long = "ttl", alias = "lease", value_name = "DURATION")]
    #[arg(value_parser = duration::parse_positive, allow_hyphen_values = true)]
    lease: Option<Duration>,
    /// Data for the agent, as text or JSON; use @FILE to read a file, or - for stdin
    #[arg(long, value_name = "TEXT|JSON", allow_hyphen_values = true)]
    payload: Option<String>,
    /// Like --payload, but always stored as text, even if it looks like JSON
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, conflicts_with = "payload")]
    payload_text: Option<String>,
    /// Idempotency key; repeating the call with the same key returns the original task
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

/// Adds a task.
///
/// # Errors
/// `INVALID` for bad input, `NOT_FOUND` for an unknown dependency, or `REFUSED` if the key belongs to a different
/// request.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let mut task = NewTask::titled(args.title);
    task.description = args
        .description
        .map(|typed| input::text("description", typed))
        .transpose()?;
    task.payload = input::json(context, "payload", args.payload, args.payload_text)?;
    task.priority = args.priority;
    task.tags = args.tags;
    task.requires = args.requires;
    task.touches = context
        .lock_paths(&args.touches)?
        .iter()
        .map(ToString::to_string)
        .collect();

    task.max_attempts = args.max_attempts.unwrap_or(task.max_attempts);
    task.lease = args.lease.map(duration::millis);
    task.backoff = args.backoff.map(|pause| Backoff::from_pause(duration::millis(pause)));
    task.not_before = args.not_before.map(|at| at.0);

    let store = context.store().await?;
    let ids = args
        .depends_on
        .iter()
        .map(|typed| resolve_task_id(&store, "depends-on", typed));
    task.depends_on = store.tasks().keys(&try_join_all(ids).await?).await?;
    task.key = args.key;

    let mut spec = TaskSpec::from(task);
    spec.options.group = args.group;
    spec.options.group_limit = args.group_limit;

    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let body = CreateTaskBatch::new(vec![spec]);
    let created = context.connection().await?.run(&actor, body).await?;

    let key = created.items.first().map_or("", |task| &task.key);
    if let Actor::Session(session) = &actor {
        track_tasks(&context.settings().state_dir, session, TaskActivity::Added(key));
    }
    let added = find_task(context, key).await?;
    mention_running_teams(context, &added.task).await;
    Ok(OneTask::brief(added))
}

/// A team only takes the tasks that have its run's tag, and its idle agents would suggest otherwise.
async fn mention_running_teams(context: &Context, task: &Task) {
    let has_tag_of_run = task.tags.iter().any(|tag| is_plan_tag(tag)) || task.facts().target().is_some();
    if has_tag_of_run || is_agent(context.settings()) {
        return;
    }

    for run in list_unfinished_runs(context).await.iter().filter(|run| run.is_running) {
        let branch = shell_quote(&run.branch);
        context.note(&format!(
            "the team on {branch} won't take this task; to give it more work, run: agentcoord tell {branch} MESSAGE"
        ));
    }
}
