//! Addressees of messages: parsing, and the error for an unknown one.

use agentcoord::core::board::address;
use agentcoord::core::store::Backend;
use agentcoord::{Error, Noun, suggest};
use agentcoord_system::quote::shell_quote;
use serde_json::json;

use crate::context::Context;
use crate::error::CliError;

/// The address of the people here.
const PEOPLE: &str = "human:anyone";

/// Parses an address, for clap; a leading `@` is optional, and `human` means the people here.
///
/// # Errors
/// A message for the user.
pub(super) fn parse(typed: &str) -> Result<String, String> {
    let address = address::plain(typed);
    if address == "human" {
        return Ok(PEOPLE.to_owned());
    }
    if address::split(&address).1.is_empty() {
        return Err("expected @NAME, agent:NAME, role:ROLE or human:NAME".to_owned());
    }
    Ok(address)
}

/// Prints a note for each mention that matches no agent and no role: it may be a typo, or no mention at all.
///
/// # Errors
/// When the store cannot be read.
pub(super) async fn tell_of_unknown(context: &Context, text: &str) -> Result<(), CliError> {
    let mut mentions = address::mentions(text);
    if mentions.is_empty() {
        return Ok(());
    }
    let agents = context.store().await?.agents().list(true).await?;
    mentions.retain(|word| {
        let (kind, name) = address::split(word);
        kind != Some("human") && !agents.iter().any(|agent| agent.name == name || agent.role == name)
    });
    for word in mentions {
        context.note(&format!("@{word} receives nothing: no agent or role has this name"));
    }
    Ok(())
}

/// Returns the error of a post; for an unknown addressee, with the name that may be meant.
pub(super) async fn explained(context: &Context, error: Error) -> CliError {
    let Error::NotFound { noun: Noun::Agent, id } = &error else {
        return error.into();
    };
    let id = id.clone();
    let name = address::split(&id).1.to_owned();
    let message = format!("unknown addressee `{id}`: no agent has this name, and no live agent has this role");
    let failure = CliError {
        message,
        ..CliError::from(error)
    };
    // The advice is optional. Another failure must not replace the error that the caller has to see.
    let agents = match context.store().await {
        Ok(store) => store.agents().list(true).await.unwrap_or_default(),
        Err(_) => Vec::new(),
    };
    let known = agents
        .iter()
        .flat_map(|agent| [agent.name.as_str(), agent.role.as_str()]);
    let failure = match suggest::closest(&name, known) {
        Some(near) => CliError {
            details: json!({"noun": "agent", "id": id, "did_you_mean": near}),
            ..failure
        }
        .next("did you mean", format!("--to {}", shell_quote(&format!("@{near}")))),
        None => failure,
    };
    failure.next("the people here", "--to @human")
}
