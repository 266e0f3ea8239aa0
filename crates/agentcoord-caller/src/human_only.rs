//! Refuses commands for people in shells that belong to agents.
//!
//! This is no security boundary: under one user account, any process can change the environment. The check keeps an
//! agent from approving its own request by mistake or by habit.

use crate::config::Settings;
use crate::error::CliError;
use crate::exit::Exit;

/// Refuses a command for people when an agent calls it. `verb` is the command, as in "approve".
///
/// # Errors
/// `HUMANS_ONLY`. The message names no command and no variable, because an agent would use them.
pub(crate) fn people_only(settings: &Settings, verb: &str) -> Result<(), CliError> {
    if !settings.is_agent() {
        return Ok(());
    }
    let message =
        format!("`{verb}` is for people only; run it without --as, in a terminal that was not started by an agent");
    Err(CliError::new(Exit::Refused, "HUMANS_ONLY", message))
}
