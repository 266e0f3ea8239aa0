//! Starts the process that lands a branch.

use std::io::Read;
use std::process::{Command, Stdio};

use agentcoord_caller::variables::{FENCE, FENCE_NAMESPACE, FENCING_TOKEN, LOCK};
use agentcoord_caller::workspace_variables;
use agentcoord_git::Checkout;
use agentcoord_land::{Entry, Queue};
use agentcoord_system::signals::in_background;

use crate::context::Context;
use crate::error::CliError;

/// Starts an entry's worker. When this returns, the worker either holds its lock or has exited.
pub(super) async fn start_worker(
    context: &Context,
    checkout: &Checkout,
    queue: &Queue,
    entry: &Entry,
) -> Result<(), CliError> {
    let variables = workspace_variables(context.settings(), context.connection().await?.namespace());
    // Its log is always kept, so that a later `land -v` can show it.
    let verbosity = format!("-{}", "v".repeat(context.options().verbose.max(1).into()));

    let is_handed_off = queue.find_handoff(&entry.id)?.is_some();

    let start = || -> std::io::Result<()> {
        let mut command = Command::new(std::env::current_exe()?);
        command
            .args([&verbosity, "land-worker", "--", &entry.branch])
            .current_dir(&checkout.root);
        command
            .envs(variables)
            .envs(entry.agent.as_ref().map(|agent| ("AGENTCOORD_AGENT", agent)));

        // Any lock that this command runs under is released long before the landing ends.
        if is_handed_off {
            for name in [LOCK, FENCING_TOKEN, FENCE, FENCE_NAMESPACE] {
                command.env_remove(name);
            }
        }

        // It must not lead a process group, or it couldn't leave the terminal's session.
        let log = std::fs::File::create(queue.worker_log(&entry.branch))?;
        let worker = in_background(&mut command)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()?;

        // It writes one line once it has the lock.
        worker
            .stdout
            .map_or(Ok(0), |mut stdout| stdout.read(&mut [0]))
            .map(drop)
    };
    start().map_err(|cause| CliError::internal("could not start the landing's worker", cause))
}

/// Starts a new worker for an entry, if its last one died without leaving an outcome.
pub(super) async fn restart_worker(
    context: &Context,
    checkout: &Checkout,
    queue: &Queue,
    entry: &Entry,
) -> Result<(), CliError> {
    if queue.has_worker(&entry.branch) {
        return Ok(());
    }

    // Another command may be restarting it too.
    let _lock = Queue::lock_worktree(checkout)?;
    if !queue.has_worker(&entry.branch) && queue.find(&entry.branch)?.is_some_and(|entry| entry.outcome.is_none()) {
        start_worker(context, checkout, queue, entry).await?;
    }
    Ok(())
}
