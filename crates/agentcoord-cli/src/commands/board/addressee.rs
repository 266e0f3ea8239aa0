//! Parses the addressees of a message, and warns about mentions that reach nobody.

use agentcoord::core::board::address;
use agentcoord::core::store::Backend;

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
