//! The principal of verbs that agents and people share: the calling agent, else the person at the terminal.

use agentcoord::core::op::Actor;
use agentcoord::core::{boxed, limits};

use super::conversation::Conversation;
use super::identity::{self, Unknown};
use crate::context::Context;
use crate::environment::{is_agents_shell, variable};
use crate::error::CliError;

#[derive(Clone, Debug)]
pub(crate) struct Speaker {
    pub(crate) actor: Actor,
    /// The principal, as records name it: `agent:<name>` or `human:<name>`.
    pub(crate) name: String,
}

/// Returns the calling agent, or the person at this terminal.
///
/// # Errors
/// As [`identity::caller`]; `NO_AGENT` also when an agent's shell does not name its agent, because an agent never acts
/// as a person.
#[boxed]
pub(crate) async fn speaker(context: &Context, unknown: Unknown) -> Result<Speaker, CliError> {
    // The locks of a shell belong to an agent of its own, but what a person says there is theirs.
    let is_agent = context.settings().is_agent() || Conversation::current().is_some();
    match if is_agent {
        identity::maybe(context, unknown).await?
    } else {
        None
    } {
        Some(caller) => Ok(Speaker {
            name: format!("agent:{}", caller.name),
            actor: caller.actor,
        }),
        None if is_agents_shell() => Err(identity::no_agent()),
        None => {
            let name = person(None)?;
            Ok(Speaker {
                name: format!("human:{name}"),
                actor: Actor::Human(name),
            })
        }
    }
}

/// Returns the principal of this shell, without a session: the person, or the agent that the environment names.
pub(crate) fn of_shell() -> String {
    if is_agents_shell() {
        return format!(
            "agent:{}",
            variable("AGENTCOORD_AGENT").unwrap_or_else(|| "unnamed".to_owned())
        );
    }
    format!("human:{}", identity::human(None))
}

/// Returns the name of a person: the given one, else the login name.
///
/// # Errors
/// `INVALID` for text that cannot be a name.
pub(crate) fn person(by: Option<&str>) -> Result<String, CliError> {
    let name = identity::human(by);
    let fits = !name.is_empty() && name.trim() == name && name.len() <= limits::NAME_BYTES;
    if !fits || name.chars().any(char::is_control) {
        let allowed = format!(
            "1 to {} bytes, no control characters, no blanks around it",
            limits::NAME_BYTES
        );
        return Err(CliError::invalid(format!(
            "`{}` is not a valid name of a person (allowed: {allowed})",
            name.escape_debug()
        )));
    }
    Ok(name)
}
