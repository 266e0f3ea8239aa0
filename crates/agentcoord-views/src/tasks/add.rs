//! Adds a task.

use agentcoord::core::op::Actor;
use agentcoord::core::task::facts::run::is_plan_tag;
use agentcoord::core::task::{CreateTasks, NewTask, Task};
use agentcoord_caller::{IfUnknown, is_agent};
use agentcoord_hooks::{TaskActivity, track_tasks};
use agentcoord_system::quote::shell_quote;

use super::view::OneTask;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::runs::list_unfinished_runs;
use crate::operations::tasks::lookup::find_task;

pub async fn add_task(context: &Context, task: NewTask) -> Result<OneTask, CliError> {
    let store = context.store().await?;
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let body = CreateTasks::new(vec![task]);
    let created = context.connection().await?.create_tasks(&actor, body).await?;

    let key = created.items.first().map_or("", |task| &task.key);
    let is_duplicate = created.items.iter().any(|task| task.duplicate);
    if is_duplicate && store.task_records(&[key.to_owned()]).await?.iter().all(Option::is_none) {
        context.note("nothing was added, because the key still belongs to a task that has been pruned; use --rerun");
    }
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
