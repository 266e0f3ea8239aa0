//! Starts the processes that land submissions, and replaces those that are killed.

use std::io::Read;
use std::process::{Command, Stdio};

use agentcoord::core::ids::Id;
use agentcoord_caller::variables::{AGENT, FENCING_TOKEN, LOCK};
use agentcoord_caller::workspace_variables;
use agentcoord_land::{LandContext, Queue, Submission, Withdrawal};
use agentcoord_system::signals::in_background;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::landings::Repository;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::JoinSet;

/// Starts a submission's worker. When this returns, the worker either holds its lock or has exited.
pub(crate) async fn start_worker(
    context: &Context,
    queue: LandContext<'_>,
    submission: &Submission,
) -> Result<(), CliError> {
    let variables = workspace_variables(context.settings(), context.connection().await?.namespace());
    // Its log is always kept, so that a later `land -v` can show it.
    let verbosity = format!("-{}", "v".repeat(context.options().verbose.max(1).into()));
    let log = queue.queue.create_worker_log(&submission.id)?;

    // The submission's worktree may have been removed since it was queued.
    let directory = if submission.root.exists() {
        &submission.root
    } else {
        &queue.checkout.root
    };

    let start = || -> std::io::Result<()> {
        let mut command = Command::new(std::env::current_exe()?);
        command
            .args([&verbosity, "land-worker", "--", submission.id.as_str()])
            .current_dir(directory)
            .envs(variables)
            .envs(submission.agent.as_ref().map(|agent| (AGENT, agent)));

        // Any lock that this command runs under may be released long before the landing ends.
        for name in [LOCK, FENCING_TOKEN] {
            command.env_remove(name);
        }

        // It must not lead a process group, or it couldn't leave the terminal's session.
        let worker = in_background(&mut command)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()?;

        // It writes one line once it has the lock.
        let ready = worker.stdout.map(|mut stdout| stdout.read(&mut [0]));
        ready.transpose().map(drop)
    };
    start().map_err(|cause| CliError::internal("could not start the landing's worker", cause))
}

/// Starts a new worker for each submission whose last one was killed.
pub(crate) async fn resume_interrupted(context: &Context, queue: LandContext<'_>) -> Result<(), CliError> {
    let _lock = Queue::lock_worktree(queue.checkout)?;

    for submission in queue.list_interrupted()? {
        context.note(&format!("resuming the landing of {}", submission.branch));
        start_worker(context, queue, &submission).await?;
    }
    Ok(())
}

/// Which of a submission's workers is being watched.
#[derive(Clone, Copy)]
enum Worker {
    Original,
    Replacement,
}

/// Looks after landings that nobody will run `land` for again. A worker that's killed is replaced once. After that the
/// submission is withdrawn, which frees its task.
pub(crate) async fn supervise_workers(context: &Context, queue: &Queue, mut ids: UnboundedReceiver<Id>) -> ! {
    let mut exits = JoinSet::new();
    let wait_for_exit = |id: Id, worker: Worker| {
        let queue = queue.clone();
        async move {
            queue.wait_for_worker(&id).await;
            (id, worker)
        }
    };

    loop {
        tokio::select! {
            Some(id) = ids.recv() => {
                exits.spawn(wait_for_exit(id, Worker::Original));
            }
            Some(Ok((id, worker))) = exits.join_next() => match recover(context, &id, worker).await {
                Ok(Some(next)) => {
                    exits.spawn(wait_for_exit(id, next));
                }
                Ok(None) => {}
                Err(error) => {
                    context.note(&format!("could not resume a landing: {}", error.message));
                }
            },
            else => std::future::pending().await,
        }
    }
}

/// Deals with a submission whose worker has exited. Returns the worker to watch next, or `None` if the landing is over.
async fn recover(context: &Context, id: &Id, exited: Worker) -> Result<Option<Worker>, CliError> {
    let repository = Repository::open(context)?;
    let queue = repository.land_context(context);
    let submission = queue.queue.get(id)?;

    if submission.is_settled {
        return Ok(None);
    }
    match exited {
        Worker::Original => {
            // Another command may have resumed the landing already.
            if !queue.queue.has_worker(id) {
                context.note(&format!("resuming the landing of {}", submission.branch));
                start_worker(context, queue, &submission).await?;
            }
            Ok(Some(Worker::Replacement))
        }
        Worker::Replacement => {
            queue.withdraw(id, Withdrawal::Cancelled).await?;
            Ok(None)
        }
    }
}
