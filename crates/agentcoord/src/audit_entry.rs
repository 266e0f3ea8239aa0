//! An entry of the audit log. It is encoded once, here, and never again.

use std::time::SystemTime;

use agentcoord_core::ids::Id;
use agentcoord_core::{Error, Result};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// An entry of the audit log, as its JSON text holds it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// A random id.
    pub id: Id,
    /// Time of the entry, RFC 3339 in UTC, by the clock of the process that wrote it.
    pub time: String,
    /// Author: `agent:<name>`, `human:<name>` or `system`.
    pub agent: String,
    /// Kind of decision or fact.
    pub decision_type: String,
    /// Subject of the entry.
    pub context: String,
    /// Reason for the decision.
    pub reason: String,
    /// Further facts in any form.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<serde_json::Value>,
}

impl Entry {
    /// Creates an entry with the current time.
    pub fn new(
        agent: impl Into<String>,
        kind: impl Into<String>,
        context: impl Into<String>,
        reason: impl Into<String>,
    ) -> Self {
        let now = OffsetDateTime::from(SystemTime::now());
        Self {
            id: Id::random(),
            time: now.format(&Rfc3339).unwrap_or_default(),
            agent: agent.into(),
            decision_type: kind.into(),
            context: context.into(),
            reason: reason.into(),
            details: None,
        }
    }

    /// Creates the entry for a task that has failed for good.
    #[must_use]
    pub fn dead_letter(agent: &str, task: &str, title: &str, reason: &str) -> Self {
        Self::new(
            format!("agent:{agent}"),
            "dead_letter",
            format!("task {task}: {title}"),
            reason,
        )
    }

    /// Returns the bytes that go into the log.
    ///
    /// # Errors
    /// `Invalid` for empty fields.
    pub fn encode(&self) -> Result<String> {
        for (field, text) in [
            ("decision_type", &self.decision_type),
            ("context", &self.context),
            ("reason", &self.reason),
        ] {
            if text.trim().is_empty() {
                return Err(Error::invalid(field, text, "some text"));
            }
        }
        serde_json::to_string(self).map_err(|e| Error::backend("an audit entry cannot be encoded", e))
    }

    /// Reads an entry back.
    ///
    /// # Errors
    /// `Corrupt` when the text is no entry.
    pub fn decode(text: &str) -> Result<Self> {
        serde_json::from_str(text).map_err(|e| Error::corrupt("audit entry", e))
    }
}
