//! The agent that a caller was at its last command. The next command asks for that one first: on another host this takes
//! one round trip, and a search by name takes three.

use std::path::PathBuf;

use agentcoord::core::agent::Identity;
use agentcoord::core::boxed;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::ids::Id;
use agentcoord::core::op::sha256;
use agentcoord::core::store::Backend;
use serde::{Deserialize, Serialize};

use crate::context::Context;
use crate::error::CliError;
use crate::memo;

/// The content of a note. Callers share the notes, so that their number is bounded.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Last {
    /// The namespace, the name by which the caller was found, and its conversation.
    caller: [String; 3],
    /// The agent's short id.
    agent: String,
    session: Id,
}

/// Returns the agent of a name in the conversation of this key: a live one, else one with an ended session.
///
/// # Errors
/// When the store cannot be read.
#[boxed]
pub(crate) async fn agent(context: &Context, name: &str, key: &str) -> Result<Option<Identity>, CliError> {
    let store = context.store().await?;
    // The embedded file is searched faster than a note is read.
    if store.kind() != EngineKind::Redis {
        return Ok(store.agent_known_as(name, key).await?);
    }
    let (path, caller) = place(context, name, key).await?;
    if let Some(last) = memo::read::<Option<Last>>(&path).filter(|last| last.caller == caller)
        && let Some(agent) = store.agent_in(&last.agent, &last.session).await?
        // Without a conversation, several agents can have been given one name.
        && (agent.name == name || !agent.host_key.is_empty())
    {
        return Ok(Some(agent));
    }
    let found = store.agent_known_as(name, key).await?;
    if let Some(agent) = found.as_ref().filter(|agent| agent.is_live) {
        keep(context, name, key, &agent.key, &agent.session).await?;
    }
    Ok(found)
}

/// Returns the agent as [`agent`], if its session goes on.
///
/// # Errors
/// When the store cannot be read.
pub(crate) async fn live(context: &Context, name: &str, key: &str) -> Result<Option<Identity>, CliError> {
    Ok(agent(context, name, key).await?.filter(|agent| agent.is_live))
}

/// Keeps the agent that was found or registered under a name. Nothing depends on it.
///
/// # Errors
/// When the store cannot be opened.
pub(super) async fn keep(context: &Context, name: &str, key: &str, agent: &str, session: &Id) -> Result<(), CliError> {
    let (path, caller) = place(context, name, key).await?;
    let last = Last {
        caller,
        agent: agent.to_owned(),
        session: session.clone(),
    };
    memo::change(&path, |known| *known = Some(last));
    Ok(())
}

/// Returns the path of a caller's note, and what identifies the caller.
async fn place(context: &Context, name: &str, key: &str) -> Result<(PathBuf, [String; 3]), CliError> {
    let caller = [
        context.connection().await?.namespace().to_owned(),
        name.to_owned(),
        key.to_owned(),
    ];
    let slot = &sha256(caller.join("/").as_bytes())[..2];
    Ok((context.settings().state_dir.join("callers").join(slot), caller))
}
