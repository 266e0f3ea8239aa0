//! Errors as they're shown to people and scripts: a message, next steps, and an exit code.
//!
//! Each command adds its own next steps, because they depend on what the user was trying to do.

mod advice;
mod attempt;
mod build_queue;
mod caller;
mod check;
mod commit;
mod landing;
mod plan;
mod snapshots;
mod team;

use std::error::Error as _;

use agentcoord::{Error, Noun};
use serde_json::{Value, json};

use crate::exit::Exit;

pub use self::attempt::{Attempt, LandFlags};

#[derive(Clone, Debug)]
pub struct CliError {
    /// The machine-readable error code, in `UPPER_SNAKE_CASE`.
    pub code: &'static str,
    /// What failed and why, in a sentence.
    pub message: String,
    /// Whether the same call might succeed later.
    pub retryable: bool,
    /// Whether a pull request only has to wait for its review, which people shouldn't see as an error.
    pub awaits_review: bool,
    /// Whether a message was only refused because it seems to have a secret, which the person can overrule.
    pub is_about_secret: bool,
    /// Machine-readable details.
    pub details: Value,
    /// Extra lines for people. Scripts find the same information in `details`.
    pub notes: Box<[String]>,
    pub next: Vec<Next>,
    pub exit: Exit,
}

/// A next step: its purpose, and the exact command.
#[derive(Clone, Debug)]
pub struct Next {
    /// What the step achieves, in a few words.
    pub purpose: String,
    pub command: String,
}

impl Next {
    pub fn new(purpose: impl Into<String>, command: impl Into<String>) -> Self {
        Self {
            purpose: purpose.into(),
            command: command.into(),
        }
    }
}

impl CliError {
    /// Creates an error with its own code.
    pub fn new(exit: Exit, code: &'static str, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            retryable: false,
            awaits_review: false,
            is_about_secret: false,
            details: json!({}),
            notes: Box::default(),
            next: Vec::new(),
            exit,
        }
    }

    /// Creates an error for invalid input.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(Exit::Invalid, "INVALID", message)
    }

    /// Creates an error for a system failure, or a bug in AgentCoord. For a `Result`, use [`anyhow::Context`] instead.
    pub fn internal(what: &str, cause: impl std::fmt::Display) -> Self {
        Self::new(Exit::Failed, "FAILED", format!("{what}: {cause}"))
    }

    /// Returns whether what was typed matches several records.
    pub fn is_ambiguous(&self) -> bool {
        self.details["candidates"].is_array()
    }

    /// Sets the machine-readable details.
    pub fn details(mut self, details: Value) -> Self {
        self.details = details;
        self
    }

    pub fn retryable(mut self) -> Self {
        self.retryable = true;
        self
    }

    /// Sets the extra lines that are shown to people.
    pub fn notes(mut self, lines: Vec<String>) -> Self {
        self.notes = lines.into();
        self
    }

    pub fn next(mut self, purpose: impl Into<String>, command: impl Into<String>) -> Self {
        self.next.push(Next::new(purpose, command));
        self
    }
}

/// An unexpected failure, such as an OS error with [`anyhow::Context`] added. It always exits with 1, so don't add
/// context to a library error, which has an exit code of its own.
impl From<anyhow::Error> for CliError {
    fn from(error: anyhow::Error) -> Self {
        Self::new(Exit::Failed, "FAILED", format!("{error:#}"))
    }
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        Self::from(&error)
    }
}

impl From<&Error> for CliError {
    fn from(error: &Error) -> Self {
        let (exit, code) = classify(error);

        let mut message = error.to_string();
        let mut source = error.source();
        while let Some(cause) = source {
            let text = cause.to_string();
            // Some errors already include their cause in their own message.
            if !message.contains(&text) {
                message = format!("{message}: {text}");
            }
            source = cause.source();
        }

        let retryable = exit == Exit::Unavailable || matches!(error, Error::Held { .. });
        let failure = Self {
            retryable,
            details: extract_details(error),
            ..Self::new(exit, code, message)
        };
        match find_list_command(error) {
            Some((label, command)) => failure.next(label, command),
            None if agentcoord::internal::is_out_of_memory(error) => {
                failure.next("see what you can do", "agentcoord doctor")
            }
            None => failure,
        }
    }
}

/// Chooses the exit code for a library error, and its code in JSON output.
fn classify(error: &Error) -> (Exit, &'static str) {
    match error {
        Error::NotFound { .. } => (Exit::NotFound, "NOT_FOUND"),
        Error::Invalid { .. } => (Exit::Invalid, "INVALID"),
        Error::Ambiguous { .. } => (Exit::Invalid, "AMBIGUOUS"),
        Error::Held { .. } => (Exit::Held, "HELD"),
        Error::WrongState { .. } => (Exit::Refused, "WRONG_STATE"),
        Error::Refused { .. } => (Exit::Refused, "REFUSED"),
        Error::Stale { .. } => (Exit::Stale, "STALE"),
        // The outcome of the old request is no longer known.
        Error::TooOld { .. } => (Exit::OutcomeUnknown, "TOO_OLD"),
        Error::Unavailable { .. } | Error::Fenced { .. } => (Exit::Unavailable, "UNAVAILABLE"),
        Error::OutcomeUnknown { .. } => (Exit::OutcomeUnknown, "OUTCOME_UNKNOWN"),
        Error::Corrupt { .. } => (Exit::CheckFailed, "CORRUPT"),
        Error::Backend { .. } => (Exit::Failed, "BACKEND"),
        // The enum may grow, and any variant that isn't listed here exits with 1.
        _ => (Exit::Failed, "FAILED"),
    }
}

/// Returns an error's machine-readable details.
fn extract_details(error: &Error) -> Value {
    match error {
        Error::NotFound { noun, id } => json!({"noun": noun, "id": id}),
        Error::Invalid { field, given, allowed } => json!({"field": field, "given": given, "allowed": allowed}),
        Error::Ambiguous {
            noun,
            prefix,
            candidates,
        } => {
            json!({"noun": noun, "prefix": prefix, "candidates": candidates})
        }
        Error::Held { noun, id, holder } => json!({"noun": noun, "id": id, "holder": holder}),
        Error::WrongState {
            noun,
            id,
            actual,
            expected,
        } => {
            json!({"noun": noun, "id": id, "actual": actual, "expected": expected})
        }
        Error::Refused { policy, .. } => json!({"policy": policy}),
        Error::Stale {
            noun,
            id,
            owner,
            current,
        } => {
            json!({"noun": noun, "id": id, "owner": owner, "current_token": current})
        }
        Error::OutcomeUnknown { request, .. } | Error::TooOld { request } => json!({"request": request}),
        Error::Corrupt { key, .. } => json!({"record": key}),
        _ => json!({}),
    }
}

/// For a "not found" error, returns the command that lists things of that kind.
fn find_list_command(error: &Error) -> Option<(&'static str, &'static str)> {
    let Error::NotFound { noun, .. } = error else {
        return None;
    };
    Some(match noun {
        Noun::Lock => ("list the locks", "agentcoord locks"),
        Noun::Agent => ("list the agents", "agentcoord agents"),
        Noun::Task => ("list the tasks", "agentcoord tasks"),
        Noun::Thread => ("list the threads", "agentcoord board"),
        Noun::Approval => ("list the approvals", "agentcoord approvals"),
        Noun::Audit => ("list the audit entries", "agentcoord audit"),
        Noun::Session => return None,
    })
}
