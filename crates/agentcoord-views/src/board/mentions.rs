//! Warns about mentions that won't reach anyone.

use agentcoord::core::board::address;

use crate::context::Context;
use crate::error::CliError;

/// Prints a note for each mention that doesn't match an agent or role. It may be a typo, or not meant as a mention.
///
/// # Errors
/// Fails if the backend can't be read.
pub async fn warn_about_unknown_mentions(context: &Context, text: &str) -> Result<(), CliError> {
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
