//! Decides which task a landing is for, hands it to the merge queue, and settles it once there's an outcome.

use agentcoord_caller::{Caller, IfUnknown};
use agentcoord_land::{Custody, Entry, Foundation, Handoff, Outcome, Queue};

use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::claimed::{ClaimSelector, ClaimedTask, assigned_claim, list_own_claims};
use crate::operations::tasks::lookup::find_task;

/// Lists the tasks that the caller has claimed, except the ones that its other queued branches will complete.
pub(super) async fn list_candidates(context: &Context, queue: &Queue, branch: &str) -> Result<Vec<String>, CliError> {
    let Some(Caller { session, .. }) = context.invocation().find_caller(IfUnknown::Register).await? else {
        return Ok(Vec::new());
    };

    let mut entries = queue.entries()?;
    entries.retain(|entry| entry.branch != branch && !entry.is_reported);
    // A worker retries a task whose landing failed, and nobody goes back to that branch.
    if assigned_claim(context, &session).is_some() {
        entries.retain(|entry| entry.outcome.is_none());
    }
    let taken: Vec<String> = entries.into_iter().filter_map(|entry| entry.options.task).collect();

    let tasks = list_own_claims(context, &session).await?;
    let keys = tasks.into_iter().map(|task| task.key);
    Ok(keys
        .filter(|key| !taken.iter().any(|prefix| key.starts_with(prefix)))
        .collect())
}

/// Queues an entry to land in the background, and moves its task's claim to the merge queue.
///
/// The claim moves last. If this is interrupted, the agent either still has it, or the entry can be resumed.
pub(super) async fn hand_off(
    context: &Context,
    queue: &Queue,
    entry: &mut Entry,
    foundation: &Foundation,
    is_snapshot: bool,
) -> Result<(), CliError> {
    // The build slots that this command runs inside are given back when it exits.
    entry.slot_tokens.clear();

    let mut task = None;
    if let Some(typed) = &entry.options.task {
        let claim = ClaimedTask::find(context, &ClaimSelector::current(typed.clone())).await?;
        task = Some(find_task(context, &claim.key).await?.task);
        entry.options.task = Some(claim.key);
    }

    let custody = Custody {
        connection: context.connection().await?,
        queue,
        entry,
    };
    let held = match &task {
        Some(task) => custody.open_holder(task).await?,
        None => None,
    };

    foundation.take_over(queue, entry)?;
    queue.add_handoff(Handoff::new(entry, held.clone(), is_snapshot))?;
    queue.submit(entry)?;

    // The branch is queued by now, so it needs its worker whatever happens here.
    if let Some(held) = &held
        && let Err(error) = custody.take(held).await
    {
        context.note(&format!(
            "the merge queue could not take over task {}: {error}",
            held.key
        ));
    }
    if let Err(error) = custody.withdraw_reports().await {
        context.note(&format!("an earlier failure may still be in the inbox: {error}"));
    }
    Ok(())
}

/// Deals with the task and the inbox once a landing in the background has an outcome. Returns notes for the agent.
pub(super) async fn conclude_handoff(custody: Custody<'_>, handoff: &Handoff, outcome: &Outcome) -> Vec<String> {
    let mut notes = Vec::new();

    // Someone asked for a cancellation, so it isn't news.
    if !matches!(outcome, Outcome::Landed { .. } | Outcome::Cancelled)
        && let Err(error) = custody.report_failure(handoff, outcome).await
    {
        notes.push(format!(
            "please pass this on, because the inbox couldn't be reached: {error}"
        ));
    }

    let Some(held) = &handoff.task else {
        return notes;
    };
    let release = async {
        if !matches!(outcome, Outcome::Landed { .. }) {
            notes.push(custody.give_back(held, outcome).await?);
        }
        custody.close_holder(held).await
    };
    if let Err(error) = release.await {
        notes.push(format!("the merge queue may still hold task {}: {error}", held.key));
    }
    notes
}
