//! Opens the merge queue for commands.

use agentcoord_git::{Checkout, find_root};
use agentcoord_land::{Claim, LandContext, Listener, Queue, Reports, Switched};
use agentcoord_util::escape::escape_line;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Page;

/// The checkout that a command runs in, and its merge queue.
pub struct Repository {
    checkout: Checkout,
    queue: Queue,
}

impl Repository {
    pub fn open(context: &Context) -> Result<Self, CliError> {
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

    pub fn land_context<'a>(&'a self, context: &'a Context) -> LandContext<'a> {
        LandContext::new(context.invocation(), &self.checkout, &self.queue)
    }
}

/// Says which branch the worktree is on now, and what has become of uncommitted work.
pub fn describe_switch(switched: &Switched, page: &mut Page) {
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

/// Resolves once a landing of `agent` has failed, which is a reason to stop waiting for other work.
pub async fn wait_for_failed_landing(context: &Context, agent: &str) {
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
pub fn list_queued_tasks(context: &Context, agent: &str) -> Vec<(Claim, String)> {
    // This only adds explanations to other output, and `land` reports a queue that can't be read.
    let queued = open_queue(context).and_then(|queue| queue.queued_tasks(agent));
    queued.unwrap_or_default()
}

/// Opens the workspace's merge queue without starting git. Outside a repository, it's empty.
pub fn open_queue(context: &Context) -> agentcoord_land::Result<Queue> {
    Queue::open(&context.settings().root, context.settings())
}
