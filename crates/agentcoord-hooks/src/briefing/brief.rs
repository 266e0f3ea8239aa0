//! The text with which a session starts: the agent's name, the other agents, and what waits for it.

use std::collections::BTreeMap;

use agentcoord::Store;
use agentcoord::core::agent::Agent as Other;
use agentcoord::core::store::Backend;
use agentcoord::escape::escape_line;
use agentcoord_hooks::install::{Gap, find_gaps};

use super::agents::Agent;
use super::often;
use crate::commands::tasks;
use crate::context::Context;
use crate::error::CliError;
use crate::output::Render;

/// Maximum size in bytes: about 400 tokens.
const MOST: usize = 1_600;
/// Bytes that are left for the last lines.
const REST: usize = 400;
/// Maximum length of a line, in characters.
const LINE: usize = 120;
/// Most messages and tasks that are counted.
const COUNTED: usize = 20;

/// Writes the brief of an agent. Lines that do not fit are left out.
///
/// # Errors
/// When the engine cannot be reached.
pub(super) async fn of(context: &Context, agent: &Agent) -> Result<String, CliError> {
    let store = context.store().await?;
    let mut text = format!(
        "You are {} in AgentCoord, which locks every file that you edit until your session ends, or 10 minutes after \
         your last action. An edit of a file that another agent holds is refused, with the holder's name: go on with \
         other work then. Shell: `agentcoord status`, `agentcoord tasks claim`, `agentcoord board post TITLE TEXT --to \
         @NAME`; more in `agentcoord help agents`.\n",
        agent.name
    );
    for Gap { part, reason, fix } in find_gaps(context.settings()) {
        let name = part.scope();
        // Git's hook is told about and not written again: it can belong to a hook manager, and a person may have removed it.
        let next = fix.map(|next| format!("; run `{next}`")).unwrap_or_default();
        let gap = format!("AgentCoord is off for {name}: {reason}{next}. Tell the user.");
        text.push_str(&(escape_line(&gap) + "\n"));
    }
    let often = often::changed(&context.settings().root);
    if !often.is_empty() {
        push(
            &mut text,
            &format!("All agents change these files, so edit them last: {}", often.join(", ")),
            MOST,
        );
    }
    others(&store, agent, &mut text).await?;
    let held = agent.locks(&store).await?;
    if !held.is_empty() {
        let paths = held
            .iter()
            .flat_map(|lock| &lock.paths)
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(", ");
        push(&mut text, &format!("You hold: {paths}"), MOST);
    }
    let claimed = tasks::listing::TaskList::claimed_by(context, &agent.name).await?.ids();
    if !claimed.is_empty() {
        push(&mut text, &format!("Your tasks: {}", claimed.join(", ")), MOST);
    }
    let unread = store.board().unread(&agent.address(), COUNTED).await?;
    if unread > 0 {
        push(
            &mut text,
            &format!("Unread messages: {unread}. `agentcoord board read` shows them."),
            MOST,
        );
    }
    let ready = store.state().await?.counts.pending;
    if ready > 0 {
        push(&mut text, &format!("Tasks that any agent can claim: {ready}"), MOST);
    }
    Ok(text.trim_end().to_owned())
}

/// Adds a line for each other agent, those that hold files first.
async fn others(store: &Store, agent: &Agent, text: &mut String) -> Result<(), CliError> {
    let mut files: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (path, state) in store.locks().list().await? {
        for lock in state.holders {
            files.entry(lock.record.agent).or_default().push(path.to_string());
        }
    }
    let mut others = store.agents().list(false).await?;
    others.retain(|other| other.session != agent.owner.session);
    others.sort_by_key(|other| std::cmp::Reverse((files.contains_key(&other.key), other.working_on.is_some())));
    if others.is_empty() {
        push(text, "No other agent is here.", MOST);
        return Ok(());
    }
    push(text, "Other agents:", MOST);
    for (at, other) in others.iter().enumerate() {
        if !push(text, &line(other, files.get(&other.key)), MOST - REST) {
            push(text, &format!("- and {} more", others.len() - at), MOST);
            break;
        }
    }
    Ok(())
}

fn line(other: &Other, files: Option<&Vec<String>>) -> String {
    let work = other
        .working_on
        .as_ref()
        .map(|work| format!(": {work}"))
        .unwrap_or_default();
    let files = files
        .map(|files| format!("; holds {}", files.join(", ")))
        .unwrap_or_default();
    format!("- {}{work}{files}", other.name)
}

/// Adds a line, cut to its maximum length. Returns false when the text would become longer than `most`.
fn push(text: &mut String, line: &str, most: usize) -> bool {
    let line = escape_line(line);
    let cut: String = if line.chars().count() > LINE {
        line.chars().take(LINE - 1).chain(['…']).collect()
    } else {
        line
    };
    let fits = text.len() + cut.len() < most;
    if fits {
        text.push_str(&cut);
        text.push('\n');
    }
    fits
}
