//! The exit codes and next steps for errors from settings and from identifying the caller.

use agentcoord::settings::SettingsError;
use agentcoord::{Error, Noun};
use agentcoord_caller::CallerError;
use agentcoord_caller::variables::OWNER;
use agentcoord_system::quote::shell_quote;
use serde_json::json;

use super::CliError;
use crate::exit::Exit;

impl From<SettingsError> for CliError {
    fn from(error: SettingsError) -> Self {
        let message = error.to_string();

        match error {
            SettingsError::Directory { .. } | SettingsError::InvalidFile { .. } => Self::invalid(message),
            SettingsError::InvalidValue { key, given, .. } => Self::invalid(message)
                .details(json!({"field": key.name, "given": given, "allowed": key.kind.describe()})),
            SettingsError::PathOutsideRepository { key, given, .. } => Self::invalid(message).details(json!({
                "field": key.name,
                "given": given.escape_debug().to_string(),
                "allowed": SettingsError::ALLOWED_PATHS,
            })),
            SettingsError::NotApproved(refusal) => {
                let details = json!({"file": refusal.file.display().to_string(), "keys": refusal.keys});
                let error = Self::new(Exit::Refused, "NOT_TRUSTED", message).details(details);
                if refusal.is_agent {
                    error
                } else {
                    error.next("review and approve the settings", "agentcoord trust")
                }
            }
            SettingsError::ApprovalNotStored(_) => Self::new(Exit::Failed, "FAILED", message),
            SettingsError::Workspace(error) => Self::from(&*error),
        }
    }
}

impl From<CallerError> for CliError {
    fn from(error: CallerError) -> Self {
        let message = error.to_string();
        let run_as = |name: &str, rest: &str| format!("agentcoord --as {} {rest}", shell_quote(name));

        match error {
            CallerError::NoAgent => Self::new(Exit::Invalid, "NO_AGENT", message)
                .next("set a name for this shell", "export AGENTCOORD_AGENT=NAME")
                .next("or each time", "agentcoord --as NAME ..."),
            CallerError::UnknownAgent { name, suggestion } => {
                let error = Self::from(Error::not_found(Noun::Agent, &name));
                let Some(suggestion) = suggestion else { return error };
                error
                    .details(json!({"noun": "agent", "id": name, "did_you_mean": suggestion}))
                    .next("did you mean", run_as(&suggestion, "..."))
            }
            CallerError::SessionEnded(ended) => Self::new(Exit::Stale, "STALE", message)
                .details(json!({"agent": ended.agent_id, "reason": ended.reason}))
                .next("start a new session", run_as(&ended.name, "agents register")),
            CallerError::NameTaken {
                agent_id, free_name, ..
            } => Self::new(Exit::Refused, "NAME_TAKEN", message)
                .details(json!({"agent": agent_id}))
                .next("use a free name", run_as(&free_name, "...")),
            CallerError::OwnerSessionEnded(_) => stale_owner_error(message),
            CallerError::OwnerClaimEnded(task) => {
                stale_owner_error(message).details(json!({"noun": Noun::Task, "id": task}))
            }
            CallerError::WouldDeadlock { .. } => {
                Self::new(Exit::Held, "DEADLOCK", message).next("use that command's lock", "leave out --as")
            }
            CallerError::InvalidOwner { .. } | CallerError::InvalidLock { .. } | CallerError::InvalidPersonName(_) => {
                Self::invalid(message)
            }
            CallerError::HumansOnly(_) => Self::new(Exit::Refused, "HUMANS_ONLY", message),
            CallerError::NoBackendChosen => Self::new(Exit::Failed, "FAILED", message),
            CallerError::Settings(error) => error.into(),
            CallerError::Backend(error) => error.into(),
        }
    }
}

fn stale_owner_error(message: String) -> CliError {
    CliError::new(Exit::Stale, "STALE", message).next("act as the agent itself", format!("unset {OWNER}"))
}
