//! The next task of an agent: for `tasks claim`, and for the commands with `--next`, which end one task and begin another.

use std::time::Duration;

use agentcoord::core::limits;
use agentcoord::core::task::ClaimTask;
use agentcoord::{Connection, duration};
use agentcoord_caller::Caller;

use super::left::Left;
use super::view::MaybeTask;
use crate::context::Context;
use crate::error::CliError;

/// Claims the next task. `until_empty` ends the wait as soon as no task can come any more.
///
/// # Errors
/// Those of the claim.
pub(crate) async fn claim(
    context: &Context,
    caller: &Caller,
    mut body: ClaimTask,
    wait: Option<Duration>,
    until_empty: bool,
) -> Result<MaybeTask, CliError> {
    let connection = context.connection().await?;
    body.wait = Some(duration::millis(wait.unwrap_or_default()));
    // Claims of commands always have a deadline.
    body.fallback = Some(limits::SHELL_TASK_LEASE);
    let waits = wait.is_some_and(|wait| !wait.is_zero());
    let next = async {
        tokio::select! {
            // A claim that has succeeded must win over the news that the queue is empty.
            biased;
            claimed = connection.claim_and_read(&caller.actor, body) => claimed,
            ended = emptied(connection, caller), if until_empty && waits => ended.map(|()| None),
        }
    };
    let found = context.interruptible("a task", wait, next).await?;
    // A claim that was given up is withdrawn before the answer.
    connection.settle().await?;
    match found {
        Some(detail) => Ok(MaybeTask::claimed(detail)),
        None => Ok(MaybeTask::nothing(
            waits,
            Left::read(&connection.store().await?, caller).await?,
        )),
    }
}

/// Claims the task after one that an agent has ended. It does not wait: the answer says what is left.
///
/// # Errors
/// Those of the claim.
pub(crate) async fn after(context: &Context, caller: &Caller) -> Result<MaybeTask, CliError> {
    claim(context, caller, ClaimTask::new(Vec::<String>::new()), None, false).await
}

/// Resolves when no task can come any more.
async fn emptied(connection: &Connection, caller: &Caller) -> agentcoord::Result<()> {
    let mut events = connection.events(None);
    // The stream begins before the queue is read, so that no change falls between the two.
    events.begin().await?;
    loop {
        let left = Left::read(&connection.store().await?, caller).await;
        // An engine that is away has nothing to say about the queue.
        if left.is_ok_and(|left| !left.has_hope()) {
            return Ok(());
        }
        events.next().await?;
        while events.ready().is_some() {}
    }
}
