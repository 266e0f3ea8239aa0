//! Opens the merge queue for commands, and tells an agent about the branches that it didn't wait for.

use agentcoord_caller::IfUnknown;
use agentcoord_caller::variables::{LOCK, TEAM};
use agentcoord_git::{Checkout, find_root};
use agentcoord_land::{Claim, LandContext, Listener, Queue, Reports, Seen, Switched};
use agentcoord_util::escape::escape_line;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{self, Page};

/// The checkout that a command runs in, and its merge queue.
pub(crate) struct Repository {
    checkout: Checkout,
    queue: Queue,
}

impl Repository {
    pub(crate) fn open(context: &Context) -> Result<Self, CliError> {
        let cwd = &context.settings().cwd;
        let checkout = Checkout::discover(cwd).map_err(|error| match find_root(cwd) {
            Some(_) => error.into(),
            None => CliError::new(
                Exit::Refused,
                "REFUSED",
                format!("{} isn't in a git checkout", cwd.display()),
            )
            .next("run the command in your branch's worktree", "cd WORKTREE"),
        })?;

        let queue = Queue::open(&checkout.root, context.settings())?;
        Ok(Self { checkout, queue })
    }

    pub(crate) fn land_context<'a>(&'a self, context: &'a Context) -> LandContext<'a> {
        LandContext::new(context.invocation(), &self.checkout, &self.queue)
    }
}

/// Says which branch the worktree is on now, and what has become of uncommitted work.
pub(crate) fn describe_switch(switched: &Switched, page: &mut Page) {
    let branch = escape_line(&switched.branch);
    match &switched.created_at {
        Some(start) => page.line(format!("switched to the new branch {branch}, at {}", start.short())),
        None if switched.restored => page.line(format!("switched to {branch}, and restored your uncommitted work")),
        None => page.line(format!("switched to {branch}")),
    }

    if let Some(left) = switched.unsubmitted.as_deref().map(escape_line) {
        page.line(format!(
            "  The commits that you made on {left} after queuing it won't land. To return to them: agentcoord switch {left}"
        ));
    }
    if let Some(left) = switched.unlanded.as_deref().map(escape_line) {
        page.line(format!(
            "  The commits on {left} haven't landed. To return to them: agentcoord switch {left}"
        ));
    }
    if let Some(left) = switched.set_aside.as_deref().map(escape_line) {
        page.line(format!(
            "  Your uncommitted work on {left} is set aside. To return to it: agentcoord switch {left}"
        ));
    }
}

/// Prints the outcomes that the caller hasn't heard yet. If that fails, they're kept for the next command.
pub(crate) async fn announce_landings(context: &Context) {
    // A command that runs under a lock, as a check's commands do, has the agent's name but not its attention. And
    // `team` deals with its agents' landings itself.
    let is_set = |name| context.environment().variable(name).is_some();
    if context.options().quiet || is_set(LOCK) || is_set(TEAM) {
        return;
    }

    match take_reports(context).await {
        Ok(lines) => print_reports(&lines),
        Err(error) => tracing::debug!(error = error.message, "could not read the merge queue"),
    }
}

/// Resolves once a landing of `agent` has failed, which is a reason to stop waiting for other work.
pub(crate) async fn wait_for_failed_landing(context: &Context, agent: &str) {
    let Ok(queue) = &open_queue(context) else {
        return std::future::pending().await;
    };
    let listener = Listener {
        names: &[agent],
        root: &context.settings().root,
    };

    // A queue that can't be read says nothing about failures, so the wait continues.
    if (Reports { queue, listener }).wait_for_failure().await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// Lists the tasks that `agent` has handed to the merge queue, each with its branch.
pub(crate) fn list_queued_tasks(context: &Context, agent: &str) -> Vec<(Claim, String)> {
    // This only adds explanations to other output, and `land` reports a queue that can't be read.
    let queued = open_queue(context).and_then(|queue| queue.queued_tasks(agent));
    queued.unwrap_or_default()
}

/// Opens the workspace's merge queue without starting git. Outside a repository, it's empty.
pub(crate) fn open_queue(context: &Context) -> agentcoord_land::Result<Queue> {
    Queue::open(&context.settings().root, context.settings())
}

async fn take_reports(context: &Context) -> Result<Vec<String>, CliError> {
    let queue = &open_queue(context)?;
    if queue.submissions()?.iter().all(|one| one.seen != Seen::Nothing) {
        return Ok(Vec::new());
    }

    let name = match context.invocation().agent_name() {
        Some(name) => Some(name.to_owned()),
        None => identify_caller(context).await?,
    };
    let names: Vec<&str> = name.as_deref().into_iter().collect();
    let listener = Listener {
        names: &names,
        root: &context.settings().root,
    };
    Ok(Reports { queue, listener }.take()?)
}

/// Finds the caller's name without registering it, for commands that don't need to know who is calling.
async fn identify_caller(context: &Context) -> Result<Option<String>, CliError> {
    match context.invocation().find_caller(IfUnknown::Fail).await {
        Ok(caller) => Ok(caller.map(|caller| caller.name)),
        Err(agentcoord_caller::CallerError::SessionEnded(_)) => Ok(context.settings().agent().map(str::to_owned)),
        Err(error) => Err(error.into()),
    }
}

/// These don't go through [`Context::note`], which would drop the steps that two reports have in common.
fn print_reports(lines: &[String]) {
    for line in lines {
        let prefix = if line.starts_with(' ') { "" } else { "note: " };
        output::write_stderr(&format!("{prefix}{}\n", escape_line(line)));
    }
}
