//! How audit entries appear in the output.

use agentcoord::Error;
use agentcoord::audit::{self, Entry};
use agentcoord::core::audit::{AuditEntry, AuditLog, Extent};
use serde::Serialize;
use serde_json::Value;

use crate::clock::moment;
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Page, Render, Stamp, ago};

#[derive(Clone, Debug, Serialize)]
pub(super) struct EntryView {
    pub(super) seq: u64,
    id: String,
    /// The time according to the writer's clock.
    pub(super) time: String,
    /// The principal: `agent:<name>`, `human:<name>` or `system`.
    pub(super) agent: String,
    pub(super) decision_type: String,
    pub(super) context: String,
    pub(super) reason: String,
    details: Option<Value>,
}

impl EntryView {
    /// Reads a stored entry.
    ///
    /// # Errors
    /// `CORRUPT` if the record isn't a valid entry.
    pub(super) fn read(stored: &AuditEntry) -> Result<Self, CliError> {
        let unreadable = |error: Error| {
            let error = CliError::from(error);
            CliError {
                message: format!("audit entry {}: {}", stored.seq, error.message),
                ..error
            }
        };

        let Entry {
            id,
            time,
            agent,
            decision_type,
            context,
            reason,
            details,
        } = Entry::decode(&stored.entry).map_err(unreadable)?;
        Ok(Self {
            seq: stored.seq,
            id: id.to_string(),
            time,
            agent,
            decision_type,
            context,
            reason,
            details,
        })
    }

    /// Returns the type to display. For a vote, that's its verdict.
    pub(super) fn display_type(&self) -> &str {
        match self.details.as_ref().and_then(|details| details["verdict"].as_str()) {
            Some("approve") => "approved",
            Some("reject") => "rejected",
            _ => &self.decision_type,
        }
    }

    /// Returns the time that the writer recorded, or `None` if it can't be parsed.
    pub(super) fn timestamp(&self) -> Option<Stamp> {
        moment::parse_rfc3339(&self.time).ok()
    }

    pub(super) fn format_age(&self) -> String {
        self.timestamp().map_or_else(|| self.time.clone(), ago)
    }
}

/// The maximum number of entries that one command seals.
const MAX_SEAL_BATCH: u64 = 1_024;

/// Seals part of the log. The leader or the next command seals the rest.
///
/// # Errors
/// If the backend is unavailable.
pub(super) async fn seal_batch(context: &Context) -> Result<Extent, CliError> {
    let connection = context.connection().await?;
    match audit::seal(connection, MAX_SEAL_BATCH).await {
        Ok(extent) => Ok(extent),
        // A damaged log can still be read and appended to. `audit verify` reports the damage.
        Err(Error::Corrupt { .. }) => Ok(connection.store().await?.extent().await?),
        Err(error) => Err(error.into()),
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct OneEntry {
    pub(super) entry: EntryView,
}

impl Render for OneEntry {
    fn table(&self, page: &mut Page) {
        let EntryView {
            seq,
            decision_type,
            context,
            agent,
            ..
        } = &self.entry;
        page.line(format!("{seq}  {decision_type}: {context}   by {agent}"));
    }

    fn ids(&self) -> Vec<String> {
        vec![self.entry.seq.to_string()]
    }
}
