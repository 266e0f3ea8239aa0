//! `locks wait`: waits until files are free, without locking them.

use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Acquire, AcquireLock, LockPath, WaitLock};
use agentcoord::core::op::Actor;
use agentcoord_caller::{IfUnknown, Reservation};
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::locks::committed::{release_committed, release_committed_during};
use agentcoord_views::operations::locks::conflicts::{check_outcome, describe_blockers};
use agentcoord_views::output::Fact;

use crate::operations::locks::scripts::wait_for_scripts;
use crate::operations::session::close_session;
use crate::operations::waiting::interruptible;

/// What to wait for, and how long.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Files, directories or @NAME resources; `src/` covers everything under it, and '*.rs' covers the files that match
    /// right now
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<String>,
    /// Wait up to this long [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Option<Duration>,
}

/// Waits until the files are free.
///
/// # Errors
/// `LOCK_HELD`, naming the blocking agents, if the files don't become free in time, or `DEADLOCK` if the holder is
/// waiting for the caller.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let paths = context.locked_paths(&args.paths).await?;
    let mut body = WaitLock::new(paths.clone());
    body.wait = args.wait.map(duration::millis);
    agentcoord::core::op::Verb::validate(&body)?;

    context.allow_backend_wait(args.wait.unwrap_or(Duration::MAX));
    release_committed(context, &paths).await?;
    // Check first, because waiting needs a session, and there's no point in opening one if the files are free.
    if !is_free(context, &paths).await? {
        match context.invocation().find_lock_owner(IfUnknown::Register).await? {
            Some(owner) => {
                owner.check_for_deadlock(&context.store().await?, &paths).await?;
                body.lane = owner.owner.lane.clone();

                let mut request = AcquireLock::from(body);
                let clearance = wait_for_scripts(context, &owner, &mut request, Reservation::Nothing).await?;
                let conflicts = clearance.conflicts;
                if !conflicts.is_empty() {
                    require_free(
                        context,
                        &owner.owner.session,
                        Acquire::Contended { conflicts },
                        &args.paths,
                    )
                    .await?;
                }
                wait_in_session(context, &owner.owner.session, request.into(), &args.paths).await?;
            }
            None => wait_anonymously(context, body, &args.paths).await?,
        }
    }

    // Another agent may lock them at any time.
    let paths = paths.iter().map(ToString::to_string).collect();
    Ok(Fact::from_files("free", paths, |path| format!("{path} is free")))
}

/// Returns whether the paths are clear of both locks and earlier requests.
async fn is_free(context: &Context, paths: &[LockPath]) -> Result<bool, CliError> {
    let store = context.store().await?;
    for path in paths {
        let overlapping = store.locks().around(path).await?;
        let is_taken = overlapping
            .iter()
            .any(|(_, state)| !state.holders.is_empty() || state.waiters.iter().any(|waiter| waiter.acquires()));
        if is_taken {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Waits as an anonymous agent whose session ends with this process.
async fn wait_anonymously(context: &Context, body: WaitLock, words: &[String]) -> Result<(), CliError> {
    let connection = context.long_lived_connection().await?;
    let session = CoordinationClient::session("locks wait")
        .role("command")
        .dir(&context.settings().cwd);
    let client = session.on(connection.clone()).await?;

    let outcome = wait_in_session(context, client.session_id(), body, words).await;
    close_session(&client, "it will expire on its own").await;
    outcome
}

async fn wait_in_session(context: &Context, session: &Id, body: WaitLock, words: &[String]) -> Result<(), CliError> {
    let connection = context.connection().await?;
    let max_wait = body.wait.map(Duration::from_millis);
    let actor = Actor::Session(session.clone());
    let blockers = describe_blockers(&connection.store().await?, &body.paths, session).await?;

    let paths = body.paths.clone();
    let free = release_committed_during(context, &paths, connection.wait_free(&actor, body));
    let free = context.invocation().excusing_task(free);
    let outcome = interruptible(context, &blockers, max_wait, free).await?;
    require_free(context, session, outcome, words).await
}

async fn require_free(context: &Context, session: &Id, outcome: Acquire, words: &[String]) -> Result<(), CliError> {
    match outcome {
        Acquire::Free => Ok(()),
        outcome => {
            let granted = check_outcome(context, session, outcome).await?;
            granted.map(drop).map_err(|refusal| refusal.to_error(words))
        }
    }
}
