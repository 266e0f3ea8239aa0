//! Permission prompts of a program as approvals, which people answer in any terminal.
//!
//! Only a yes that counts allows anything. In all other cases, errors included, the hook says nothing, and the program asks
//! its user.

use std::collections::BTreeMap;

use agentcoord::activity::PERMISSION_ACTION;
use agentcoord::core::approval::{ApprovalStatus, CancelApproval, Consumed, RequestApproval, Verdict};
use agentcoord::core::op::Actor;
use agentcoord::duration;
use agentcoord::escape::escape_line;
use agentcoord_hooks::integrations::Reply;
use agentcoord_shell::APPLY_PATCH_HEADER;
use agentcoord_system::signals::leave_terminal;
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use super::agents::Agent;
use super::change::Change;
use super::event::{Event, Request};
use super::memory::{Memory, Prompt};
use crate::context::Context;
use crate::error::CliError;
use crate::process::StopConditions;

/// Most characters of a prompt in the status of an agent.
const SHORT: usize = 100;
/// Most characters of a description. The approval has the whole action beside it.
const DESCRIPTION: usize = 500;

/// Asks people whether a tool may run, for the time in the settings. Withdraws the approval when the program ends the hook.
///
/// # Errors
/// When the store cannot be reached, and when the votes do not support the verdict.
pub(super) async fn ask(context: &Context, event: &Event, memory: &Memory, agent: &Agent) -> Result<Reply, CliError> {
    let Some((wait, request)) = context.settings().permission_prompt_wait().zip(event.request.as_ref()) else {
        return Ok(Reply::Silence);
    };
    // Codex kills the process group of a hook. Outside of it, this process can still withdraw its request.
    leave_terminal();
    let mut stop = StopConditions::for_output()?;
    let (connection, actor) = (context.connection().await?, agent.actor());
    let mut body = describe(context, event, request);
    body.expires_in = duration::millis(wait);
    let asked = connection.request_approval(&actor, body).await?;
    let id = asked.id().to_owned();
    let subagent = event.subagent.as_ref().map(|subagent| subagent.id.clone());
    let prompt = Prompt {
        session: agent.owner.session.clone(),
        subagent,
        change: event.change.clone(),
    };
    memory.change(|known| known.prompts.insert(id.clone(), prompt));
    let reply = tokio::select! {
        verdict = connection.verdict(&actor, &asked, Some(Instant::now() + wait)) => verdict.map(|verdict| answer(&verdict)),
        _ = stop.next() => Ok(None),
        never = context.run_housekeeping() => match never {},
    };
    memory.change(|known| known.prompts.remove(&id));
    // Otherwise, people could answer a prompt that is over.
    if !matches!(reply, Ok(Some(_))) {
        cancel(context, &actor, id).await;
    }
    Ok(reply?.unwrap_or(Reply::Silence))
}

fn answer(verdict: &Consumed) -> Option<Reply> {
    match verdict.status {
        ApprovalStatus::Approved if verdict.consumed => Some(Reply::Allow),
        ApprovalStatus::Rejected => {
            let vote = verdict.votes.iter().rfind(|vote| vote.verdict == Verdict::Reject)?;
            let by = vote.by.strip_prefix("human:").unwrap_or(&vote.by);
            let note = vote.note.as_ref().map(|note| format!(": {note}")).unwrap_or_default();
            Some(Reply::Deny(format!("{by} refused this{note}")))
        }
        _ => None,
    }
}

/// Withdraws the approvals of prompts that were answered in the program, as an event shows.
pub(super) async fn withdraw(context: &Context, event: &Event, memory: &Memory) {
    if context.settings().permission_prompt_wait().is_none() {
        return;
    }
    let over = memory.change(|known| {
        let all = std::mem::take(&mut known.prompts).into_iter();
        let (over, open): (BTreeMap<_, _>, _) = all.partition(|(_, prompt)| prompt.is_over(event));
        known.prompts = open;
        over
    });
    for (id, prompt) in over {
        cancel(context, &Actor::Session(prompt.session), id).await;
    }
}

/// Cancels an approval. One that is decided stays, and one that cannot be reached expires soon.
async fn cancel(context: &Context, actor: &Actor, approval: String) {
    if let Ok(connection) = context.connection().await {
        drop(connection.run(actor, CancelApproval { approval }).await);
    }
}

pub(super) fn what(context: &Context, event: &Event) -> String {
    let what = changes(context, event)
        .map(|what| escape_line(&what))
        .unwrap_or_else(|| "a question".to_owned());
    what.chars().take(SHORT).collect()
}

fn changes(context: &Context, event: &Event) -> Option<String> {
    let root = &context.settings().root;
    let place = |file: &String| {
        let path = event.cwd.join(file);
        path.strip_prefix(root).unwrap_or(&path).display().to_string()
    };
    match &event.change {
        Change::Files(files) => Some(files.iter().map(place).collect::<Vec<_>>().join(", ")),
        Change::Shell(shell) => Some(shell.command.clone()),
        Change::Nothing | Change::Unreadable => None,
    }
}

/// Returns the approval of a tool's run. Its digest covers all arguments.
fn describe(context: &Context, event: &Event, Request { tool, input }: &Request) -> RequestApproval {
    let what = changes(context, event).unwrap_or_else(|| input.to_string());
    let (mut text, mut input) = (escape_line(&format!("{tool}: {what}")), input.clone());
    if let Some((end, _)) = text.char_indices().nth(DESCRIPTION) {
        text.truncate(end);
        text.push_str("… (cut)");
    }
    let mut body = RequestApproval::new(PERMISSION_ACTION, text);
    if let Value::Object(fields) = &mut input {
        body.diff = take_diff(fields);
        // The same command does something else in another directory, so a yes covers the directory too.
        fields.entry("cwd").or_insert_with(|| json!(event.cwd));
    }
    body.payload = Some(input.to_string());
    body
}

/// Takes the change of a file out of a tool's arguments, as a diff that has all of it.
fn take_diff(fields: &mut Map<String, Value>) -> Option<String> {
    let text = |field: &str| fields.get(field).and_then(Value::as_str);
    if let Some(diff) = text("command").filter(|command| command.starts_with(APPLY_PATCH_HEADER)) {
        let diff = diff.to_owned();
        fields.remove("command");
        return Some(diff);
    }
    let (old, new): (Vec<_>, Vec<_>) = (
        text("old_string")?.split('\n').collect(),
        text("new_string")?.split('\n').collect(),
    );
    let file = text("file_path")?;
    // `old_string` has lines around the change that make its place unique. They are context.
    let same = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let rest = old[same..]
        .iter()
        .rev()
        .zip(new[same..].iter().rev())
        .take_while(|(old, new)| old == new)
        .count();
    let mark = |sign: char, lines: &[&str]| lines.iter().map(|line| format!("{sign}{line}\n")).collect::<String>();
    let diff = [
        format!("--- {file}\n+++ {file}\n@@ @@\n"),
        mark(' ', &old[..same]),
        mark('-', &old[same..old.len() - rest]),
        mark('+', &new[same..new.len() - rest]),
        mark(' ', &old[old.len() - rest..]),
    ];
    let diff = diff.concat();
    fields.remove("old_string");
    fields.remove("new_string");
    Some(diff)
}
