//! `switch`: takes a worktree to a task's branch, and keeps its uncommitted work safe.

use agentcoord_git::branch_ref;
use agentcoord_land::{Switched, Work};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::landings::{Repository, describe_switch};
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::{Page, Render};
use serde::Serialize;

/// Where to go.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A task that has no branch yet gets a new one, and only landing that branch will complete the task. \
        If the task has failed to land, this command goes back to the commits that were queued. Uncommitted work is \
        set aside, and restored when you switch back."
)]
pub(crate) struct Args {
    /// A task ID, or the name of a branch
    #[arg(value_name = "TASK_OR_BRANCH")]
    work: String,
    /// Start a new branch on top of this one, such as a branch that's still in the merge queue [default: main]
    #[arg(long, value_name = "BRANCH")]
    from: Option<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct View(Switched);

impl Render for View {
    fn table(&self, page: &mut Page) {
        describe_switch(&self.0, page);
    }

    fn ids(&self) -> Vec<String> {
        vec![self.0.branch.clone()]
    }
}

/// Switches to the branch, or to the task's.
///
/// # Errors
/// `REFUSED` if the current work can't be set aside; `NOT_FOUND` or `INVALID` if there's no such task or branch.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let repository = Repository::open(context)?;
    let queue = repository.land_context(context);
    let name = args.work.as_str();
    let from = args.from.as_deref();
    if queue.checkout.git.find_commit(&branch_ref(name))?.is_some() {
        return Ok(View(queue.switch(Work::Branch(name), None).await?));
    }

    let switched = match find_task(context, name).await {
        Ok(detail) => queue.switch(Work::Task(&detail.task, None), from).await?,
        // Any other error leaves open whether there's such a task.
        Err(error) if !is_no_such_task(&error) => return Err(error),
        Err(_) if from.is_some() => queue.switch(Work::Branch(name), from).await?,
        Err(error) => return Err(error.next("there's no branch with that name either; to list them", "git branch")),
    };
    Ok(View(switched))
}

/// Returns whether a lookup failed because the text names no task. It may also name several, or the backend may fail.
fn is_no_such_task(error: &CliError) -> bool {
    matches!(error.exit, Exit::NotFound | Exit::Invalid) && !error.is_ambiguous()
}
