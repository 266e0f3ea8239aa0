//! Parses a message's recipients.

use agentcoord::core::board::address;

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
