//! Keeps agents from running commands that are meant for people.
//!
//! This isn't a security boundary, since any process of the same user can change its environment. It stops an agent
//! from approving its own request by mistake or out of habit.

use agentcoord::settings::Settings;

use crate::error::CallerError;

/// Fails if the caller is an agent. `command` is what it tried to run, such as `approve`.
pub fn require_person(settings: &Settings, command: &str) -> Result<(), CallerError> {
    if settings.is_agent() {
        return Err(CallerError::HumansOnly(command.to_owned()));
    }
    Ok(())
}
