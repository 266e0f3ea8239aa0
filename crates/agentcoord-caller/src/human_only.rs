//! Keeps agents from running commands that are meant for people.
//!
//! This isn't a security boundary, since any process of the same user can change its environment. It stops an agent
//! from approving its own request by mistake or out of habit.

use agentcoord::settings::Settings;

use crate::conversation::Conversation;
use crate::error::CallerError;

/// Whether commands act for an agent. Requests and votes both ask this, so one shell can't be an agent for the first
/// and a person for the second.
#[must_use]
pub fn is_agent(settings: &Settings) -> bool {
    settings.is_agent() || Conversation::detect(settings.environment()).is_some()
}

/// Fails if the caller is an agent. `command` is what it tried to run, such as `approve`.
pub fn require_person(settings: &Settings, command: &str) -> Result<(), CallerError> {
    if is_agent(settings) {
        return Err(CallerError::HumansOnly(command.to_owned()));
    }
    Ok(())
}
