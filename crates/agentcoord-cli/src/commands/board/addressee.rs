//! Parses a message's recipients, and warns about mentions that won't reach anyone.

use agentcoord::core::board::address;

use crate::context::Context;
use crate::error::CliError;

/// Parses an address for clap. The leading `@` is optional, and `human` means any person in the workspace.
///
/// # Errors
/// Returns a message for the user if the address has no name.
pub(super) fn parse(typed: &str) -> Result<String, String> {
    let address = address::normalize(typed);
    if address::split(&address).1.is_empty() {
        return Err("expected @NAME, agent:NAME, role:ROLE or human:NAME".to_owned());
    }
    Ok(address)
}

/// Prints a note for each mention that doesn't match an agent or role. It may be a typo, or not meant as a mention.
///
/// # Errors
/// Fails if the backend can't be read.
pub(super) async fn warn_about_unknown_mentions(context: &Context, text: &str) -> Result<(), CliError> {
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
        context.note(&format!("@{word} won't be notified: no agent or role has this name"));
    }
    Ok(())
}
