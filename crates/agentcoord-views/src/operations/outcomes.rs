//! Adds a command's refusals, checks, builds and waits to the event log.
//!
//! Recording is invisible to the caller. It can't fail or print anything, it never registers an agent or creates a
//! workspace, and it gives up on a slow backend.

use std::time::Duration;

use agentcoord::core::boxed;
use agentcoord::core::lock::{Conflict, LockPath};
use agentcoord::core::op::Actor;
use agentcoord::core::principal::Principal;
use agentcoord::monitoring::outcome::{self, Outcome};
use agentcoord_build_queue::BuildOwner;
use agentcoord_caller::{
    CallerError, IfUnknown, Invocation, Requester, refusal_from_conflicts, refusal_from_locks, shell_principal,
};
use agentcoord_util::duration;

use crate::context::Context;
use crate::error::CliError;

/// How long recording may hold up a command.
const RECORDING_TIMEOUT: Duration = Duration::from_secs(1);

/// Taking a free slot isn't instant either, so anything shorter doesn't count as a wait.
const MIN_RECORDED_WAIT: Duration = Duration::from_secs(1);

/// Records an outcome for the calling agent, or else for the person at the terminal.
#[boxed(?Send)]
pub async fn record_outcome(context: &Context, outcome: Outcome) {
    record_quietly(context, async |invocation| {
        Ok(Some((find_subject(invocation).await?, outcome)))
    })
    .await;
}

/// Records that a request for `wanted` was refused, if that was because of another agent. `conflicts` is empty if the
/// backend didn't list any.
#[boxed(?Send)]
pub async fn record_lock_refusal(context: &Context, wanted: &[LockPath], conflicts: &[Conflict]) {
    record_quietly(context, async |invocation| {
        let store = invocation.store().await?;
        let subject = find_subject(invocation).await?;
        let requester = Principal::parse_agent(&subject.name).unwrap_or_default();

        let refusal = if conflicts.is_empty() {
            refusal_from_locks(&store, requester, wanted).await
        } else {
            refusal_from_conflicts(&store, requester, wanted, conflicts).await
        };
        Ok(refusal.map(|refusal| (subject, Outcome::Refused(refusal))))
    })
    .await;
}

/// Records a wait for a build slot, unless it was too short to count. `command` must already be redacted.
pub async fn record_slot_wait(context: &Context, command: &str, waited: Duration) {
    if waited >= MIN_RECORDED_WAIT {
        let outcome = Outcome::WaitedForSlot {
            command: command.to_owned(),
            millis: duration::millis(waited),
        };
        record_outcome(context, outcome).await;
    }
}

/// Records a build that a keeper held a slot for. The keeper isn't part of the agent's conversation, so it has to be
/// told whose build it was.
#[boxed(?Send)]
pub async fn record_kept_build(context: &Context, owner: &BuildOwner, held: Duration) {
    let subject = Requester {
        actor: Actor::Session(owner.session.clone()),
        name: Principal::Agent(&owner.agent).to_string(),
    };
    let outcome = Outcome::Built {
        command: owner.command.clone(),
        millis: duration::millis(held),
    };

    record_quietly(context, async |_| Ok(Some((subject, outcome)))).await;
}

/// Records whatever `prepare` returns, within the rules at the top of this file.
async fn record_quietly(
    context: &Context,
    prepare: impl AsyncFnOnce(&Invocation) -> Result<Option<(Requester, Outcome)>, CliError>,
) {
    // Connecting prints notices, and would create the workspace.
    let silent_context;
    let invocation = if context.invocation().existing_connection().is_some() {
        context.invocation()
    } else if context.settings().state_dir.exists() {
        silent_context = context.silent(context.settings().clone(), context.options().clone());
        silent_context.invocation()
    } else {
        return;
    };

    let recording = async {
        if let Some((subject, outcome)) = prepare(invocation).await? {
            outcome::record(invocation.connection().await?, &subject.actor, &subject.name, outcome).await;
        }
        Ok::<_, CliError>(())
    };
    match tokio::time::timeout(RECORDING_TIMEOUT, recording).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::debug!(error = error.message, "could not record an outcome"),
        Err(_) => tracing::debug!("gave up waiting for an outcome to be recorded"),
    }
}

/// Finds who the command acts for, without registering anyone.
async fn find_subject(invocation: &Invocation) -> Result<Requester, CallerError> {
    let (actor, name) = match invocation.find_lock_owner(IfUnknown::Fail).await {
        Ok(Some(owner)) => (owner.actor(), Principal::Agent(&owner.name).to_string()),
        Ok(None) => (Actor::System, shell_principal(invocation.environment())),
        Err(CallerError::UnknownAgent { name, .. }) => (Actor::System, Principal::Agent(&name).to_string()),
        Err(CallerError::SessionEnded(session)) => (Actor::System, Principal::Agent(&session.name).to_string()),
        Err(error) => return Err(error),
    };
    Ok(Requester { actor, name })
}
