//! Audit log entries. Each one is encoded once, here, and is never re-encoded.
//!
//! They're defined below the rest of the audit log, because the backend records its own decisions too.

use std::time::SystemTime;

use agentcoord_core::engine::EngineKind;
use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::principal::Principal;
use agentcoord_core::{Error, Result};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const SWITCH: &str = "engine_switch";
pub(crate) const EVICTION: &str = "eviction";
const RESTART: &str = "engine_restart";

/// What an entry says about the backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackendChange {
    /// The workspace has moved to this backend. It's `None` if Redis has only been opened to other machines.
    Switch(Option<EngineKind>),
    /// The backend has started over, and may have lost data.
    Restart,
}

/// An audit log entry, which is stored as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// A random ID.
    pub id: Id,
    /// When the entry was created, according to the writer's clock. It's an RFC 3339 time in UTC.
    pub time: String,
    /// The author, as `agent:<name>`, `human:<name>` or `system`.
    pub agent: String,
    /// The type of decision or event.
    pub decision_type: String,
    /// What the entry is about.
    pub context: String,
    /// The reason for the decision.
    pub reason: String,
    /// Additional details, as arbitrary JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<serde_json::Value>,
}

impl Entry {
    /// Creates an entry with the current time.
    pub fn new(
        agent: impl Into<String>,
        decision_type: impl Into<String>,
        context: impl Into<String>,
        reason: impl Into<String>,
    ) -> Self {
        let now = OffsetDateTime::from(SystemTime::now());
        Self {
            id: Id::random(),
            time: now.format(&Rfc3339).unwrap_or_default(),
            agent: agent.into(),
            decision_type: decision_type.into(),
            context: context.into(),
            reason: reason.into(),
            details: None,
        }
    }

    /// Creates the entry for a task that has failed permanently.
    ///
    /// The error stays with the task, because it may quote a secret or a payload, and an entry can never be erased.
    #[must_use]
    pub fn dead_letter(agent: &str, task: &str, title: &str) -> Self {
        Self::new(
            Principal::Agent(agent).to_string(),
            "dead_letter",
            format!("task {task}: {title}"),
            "its last attempt failed",
        )
    }

    /// Creates the entry for a person's eviction of the agent with this name and short ID.
    #[doc(hidden)]
    #[must_use]
    pub fn eviction(by: &str, name: &str, agent: &str, reason: &str) -> Self {
        Self::new(
            Principal::Person(by).to_string(),
            EVICTION,
            format!("agent {name} ({agent})"),
            reason,
        )
    }

    /// Returns whether this is an [`Entry::eviction`] of an agent.
    pub(crate) fn is_eviction_of(&self, agent: &str) -> bool {
        self.decision_type == EVICTION && self.context.ends_with(&format!("({agent})"))
    }

    /// Creates the entry for a move to another backend.
    pub(crate) fn switch(by: &str, [from, to]: [EngineKind; 2], epoch: Epoch, reason: String) -> Self {
        let context = format!("{} to {}, epoch {epoch}", from.word(), to.word());
        Self::new(by, SWITCH, context, reason)
    }

    /// Creates the entry for opening a Redis workspace to other machines.
    pub(crate) fn sharing(by: &str, epoch: Epoch, reason: &str) -> Self {
        Self::new(by, SWITCH, format!("epoch {epoch}"), reason)
    }

    /// Creates the entry for a backend that has started over.
    pub(crate) fn restart(by: &str, epoch: Epoch, reason: &str) -> Self {
        Self::new(by, RESTART, format!("epoch {epoch}"), reason)
    }

    /// Reads what has happened to the backend, if that's what the entry is about.
    #[doc(hidden)]
    #[must_use]
    pub fn backend_change(&self) -> Option<BackendChange> {
        let names_destination = |word: &str| self.context.contains(&format!(" to {word},"));

        match self.decision_type.as_str() {
            SWITCH if names_destination("redis") => Some(BackendChange::Switch(Some(EngineKind::Redis))),
            // Entries never change, and older ones have SQLite's stored word.
            SWITCH if names_destination("sqlite") || names_destination("files") => {
                Some(BackendChange::Switch(Some(EngineKind::Sqlite)))
            }
            SWITCH => Some(BackendChange::Switch(None)),
            RESTART => Some(BackendChange::Restart),
            _ => None,
        }
    }

    /// Encodes the entry as the exact text to store in the log.
    ///
    /// # Errors
    /// `Invalid` if the decision type, context or reason is blank.
    pub fn encode(&self) -> Result<String> {
        let required = [
            ("decision_type", &self.decision_type),
            ("context", &self.context),
            ("reason", &self.reason),
        ];
        for (field, text) in required {
            if text.trim().is_empty() {
                return Err(Error::invalid(field, text, "some text"));
            }
        }

        serde_json::to_string(self).map_err(|error| Error::backend("could not encode an audit entry", error))
    }

    /// Decodes a stored entry.
    ///
    /// # Errors
    /// `Corrupt` if the text isn't a valid entry.
    pub fn decode(text: &str) -> Result<Self> {
        serde_json::from_str(text).map_err(|error| Error::corrupt("audit entry", error))
    }
}
