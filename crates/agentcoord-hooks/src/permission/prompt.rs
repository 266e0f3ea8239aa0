//! Waits for people to answer a permission prompt, and withdraws the approval once the prompt has gone away.

use std::collections::BTreeMap;
use std::time::Duration;

use agentcoord::backend::Connection;
use agentcoord::core::approval::{ApprovalStatus, CancelApproval, Consumed, RequestApproval, Verdict};
use agentcoord::core::op::Actor;
use agentcoord::core::principal::Principal;
use agentcoord::settings::Settings;
use agentcoord_caller::Invocation;
use agentcoord_util::duration;
use tokio::time::Instant;

use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::context::options::Cancellation;
use crate::event::Event;
use crate::integrations::{EventKind, Reply};
use crate::state::conversation::{OpenPrompt, StateFile};

const HOUSEKEEPING_INTERVAL: Duration = Duration::from_secs(1);

/// How long this event may wait for an approval, or `None` if it won't request one.
pub(crate) fn approval_wait(event: &Event, settings: &Settings) -> Option<Duration> {
    event.permission_request.as_ref()?;
    settings.permission_prompt_wait()
}

/// Asks people whether a tool may run. Fails if the votes don't support the verdict.
pub(crate) async fn request_permission(
    agent: &Agent,
    event: &Event,
    state: &StateFile,
    mut request: RequestApproval,
    wait: Duration,
    cancellation: Cancellation,
) -> Result<Reply> {
    let connection = &agent.connection;
    let actor = agent.actor();

    request.expires_in = duration::millis(wait);
    let approval = connection.request_approval(&actor, request).await?;

    let approval_id = approval.id().to_owned();
    let prompt = OpenPrompt {
        session: agent.owner.session.clone(),
        subagent_id: event.subagent_id().map(str::to_owned),
        change: event.change.to_stored(),
        tool: event.tool.clone(),
    };
    state.update(|state| state.open_prompts.insert(approval_id.clone(), prompt));

    let verdict = connection.verdict(&actor, &approval, Some(Instant::now() + wait));
    let decision = tokio::select! {
        verdict = verdict => verdict.map(|verdict| reply_for_verdict(&verdict)),
        () = cancellation => Ok(None),
        never = run_housekeeping(connection) => match never {},
    };

    state.update(|state| state.open_prompts.remove(&approval_id));
    // Otherwise people could answer a prompt that no longer exists.
    if !matches!(decision, Ok(Some(_))) {
        cancel_approval(connection, &actor, approval_id).await;
    }
    Ok(decision?.unwrap_or(Reply::Silence))
}

/// Withdraws the approvals for prompts that, judging by this event, were answered in the coding agent itself.
pub(crate) async fn withdraw_answered_prompts(event: &Event, invocation: &Invocation, state: &StateFile) {
    if invocation.settings().permission_prompt_wait().is_none() {
        return;
    }

    let answered = state.update(|state| {
        let (answered, open): (BTreeMap<_, _>, _) = std::mem::take(&mut state.open_prompts)
            .into_iter()
            .partition(|(_, prompt)| is_closed_by(prompt, event));
        state.open_prompts = open;
        answered
    });

    for (approval_id, prompt) in answered {
        // Without a backend, the approval just expires.
        if let Ok(connection) = invocation.connection().await {
            cancel_approval(connection, &Actor::Session(prompt.session), approval_id).await;
        }
    }
}

/// Failing is harmless: either the approval has already been decided, or it will soon expire.
async fn cancel_approval(connection: &Connection, actor: &Actor, approval: String) {
    if let Err(error) = connection.run(actor, CancelApproval { approval }).await {
        tracing::debug!(%error, "could not withdraw an approval");
    }
}

/// Returns `None` if nobody has decided, or if the approval had already been used.
fn reply_for_verdict(verdict: &Consumed) -> Option<Reply> {
    match verdict.status {
        ApprovalStatus::Approved if verdict.consumed => Some(Reply::Allow),
        ApprovalStatus::Rejected => {
            let vote = verdict.votes.iter().rfind(|vote| vote.verdict == Verdict::Reject)?;
            let person = Principal::parse_person(&vote.by).unwrap_or(&vote.by);
            let note = vote.note.as_ref().map(|note| format!(": {note}")).unwrap_or_default();
            Some(Reply::Deny(format!("{person} refused this{note}")))
        }
        _ => None,
    }
}

/// Whether an event shows that the coding agent is no longer waiting at this prompt.
fn is_closed_by(prompt: &OpenPrompt, event: &Event) -> bool {
    let is_same_agent = prompt.subagent_id.as_deref() == event.subagent_id();

    match event.kind {
        EventKind::SessionEnd => true,
        EventKind::UserPromptSubmit | EventKind::Stop | EventKind::Interrupt | EventKind::SubagentStop => is_same_agent,
        // Other tools may run while this one waits.
        EventKind::PostToolUse => {
            let is_same_tool = prompt.tool.is_none() || prompt.tool == event.tool;
            is_same_agent && is_same_tool && prompt.change == event.change.to_stored()
        }
        EventKind::SessionStart | EventKind::SubagentStart | EventKind::PreToolUse | EventKind::PermissionRequest => {
            false
        }
    }
}

/// Keeps failover working during a long wait.
async fn run_housekeeping(connection: &Connection) -> ! {
    loop {
        tokio::time::sleep(HOUSEKEEPING_INTERVAL).await;
        connection.housekeeping().await;
    }
}
