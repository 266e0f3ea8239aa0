//! Keeps agents from running commands that are meant for people.
//!
//! This isn't a security boundary, since any process of the same user can change its environment. It stops an agent
//! from approving its own request by mistake or out of habit.

use agentcoord::core::agent::SessionKind;
use agentcoord::core::record::SessionRecord;
use agentcoord::settings::Settings;

use crate::ancestry::is_self_or_ancestor;
use crate::conversation::Conversation;
use crate::error::CallerError;

/// Whether commands act for an agent. Requests and votes both ask this, so one shell can't be an agent for the first
/// and a person for the second.
#[must_use]
pub fn is_agent(settings: &Settings) -> bool {
    settings.is_agent() || Conversation::detect(settings.environment()).is_some()
}

/// Whether this command descends from a session's process, as the shell tool of a service's agent does.
///
/// A shell agent's process doesn't count, because a coding agent may also open a terminal for a person.
#[must_use]
pub fn is_started_by(session: &SessionRecord) -> bool {
    session.kind == SessionKind::Process && session.process.as_ref().is_some_and(is_self_or_ancestor)
}

/// Fails if the caller is an agent. `command` is what it tried to run, such as `approve`.
pub fn require_person(settings: &Settings, command: &str) -> Result<(), CallerError> {
    if is_agent(settings) {
        return Err(CallerError::HumansOnly(command.to_owned()));
    }
    Ok(())
}
