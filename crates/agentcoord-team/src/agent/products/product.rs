//! What we have to know about a coding agent to run it.

use std::path::Path;

use agentcoord_util::environment::Environment;
use serde_json::Value;

use super::event::AgentEvent;
use crate::agent::additions::Additions;

/// Chooses an option that mustn't override the person's own, given their arguments, environment and checkout.
type ChooseDefault = fn(&[String], &Environment, &Path) -> Option<&'static str>;

/// A coding agent.
#[derive(Debug)]
pub struct Product {
    /// Its name in `--with`.
    pub name: &'static str,
    /// Its executable.
    pub program: &'static str,
    /// The arguments that come before the person's own.
    pub(in crate::agent) options: &'static [&'static str],
    /// The option that sets its permission mode, unless the person has given one of `mode_options`.
    pub(in crate::agent) mode: Option<&'static str>,
    pub(in crate::agent) mode_options: &'static [&'static str],
    pub(in crate::agent) choose_default: Option<ChooseDefault>,
    /// The arguments that come last, to start a session or to resume one.
    pub(in crate::agent) start: &'static [&'static str],
    pub(in crate::agent) resume: &'static [&'static str],
    /// The option that lets it run one shell command without asking, and what it may do with only those.
    pub(in crate::agent) allow_command: Option<&'static str>,
    pub(in crate::agent) permissions: &'static str,
    /// The same for any command.
    pub(in crate::agent) allow_all: &'static str,
    pub(in crate::agent) permissions_for_all: &'static str,
    /// What else it gets along with any command, unless the person has chosen its mode.
    pub(in crate::agent) additions: Additions,
    /// The variables from which it takes an API key.
    pub(in crate::agent) api_keys: &'static [&'static str],
    /// Translates a line of its output. One that's only bookkeeping has no events.
    pub(in crate::agent) decode: fn(&Value) -> Vec<AgentEvent>,
    pub(super) reports_cost: bool,
    /// The exit codes that stand for an HTTP status.
    pub(in crate::agent) statuses: &'static [(i32, u64)],
    /// What it logs before it retries a request, if it waits out a usage limit without any other sign.
    pub(in crate::agent) retry_log: Option<&'static str>,
    /// What it logs when it refuses to run a command outside its sandbox, if it reports no event for that.
    pub(in crate::agent) escalation_log: Option<&'static str>,
}
