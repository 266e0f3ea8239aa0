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

/// The stored type of a vote that has counted.
const VOTE_TYPE: &str = "approval";

#[derive(Clone, Debug, Serialize)]
pub struct EntryView {
    pub(super) seq: u64,
    id: String,
    /// The time according to the writer's clock.
    pub(super) time: String,
    /// The principal: `agent:<name>`, `human:<name>` or `system`.
    pub agent: String,
    pub(super) decision_type: String,
    pub(super) context: String,
    pub reason: String,
    details: Option<Value>,
}

impl EntryView {
    /// Reads a stored entry.
    ///
    /// # Errors
    /// `CORRUPT` if the record isn't a valid entry.
    pub fn read(stored: &AuditEntry) -> Result<Self, CliError> {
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

    /// Returns the type to display. For a vote, that says whether it has decided anything.
    pub fn display_type(&self) -> &str {
        let needs_more = self
            .details
            .as_ref()
            .is_some_and(|details| details["needs_more_votes"] == true);
        match self.verdict_or_type() {
            "approved" if needs_more => "voted for",
            "rejected" if needs_more => "voted against",
            other => other,
        }
    }

    pub(super) fn verdict_or_type(&self) -> &str {
        match self.details.as_ref().and_then(|details| details["verdict"].as_str()) {
            _ if self.decision_type != VOTE_TYPE => &self.decision_type,
            Some("approve") => "approved",
            Some("reject") => "rejected",
            _ => &self.decision_type,
        }
    }

    /// Returns the ID and title of the task that a vote was about.
    pub fn task(&self) -> Option<(&str, &str)> {
        let task = &self.details.as_ref().filter(|_| self.decision_type == VOTE_TYPE)?["task"];
        Some((task["id"].as_str()?, task["title"].as_str().unwrap_or_default()))
    }

    /// Says what the entry is about.
    pub fn subject(&self) -> String {
        match self.task() {
            Some((id, title)) => format!("{} (task {id}: {title})", self.context),
            None => self.context.clone(),
        }
    }

    /// Returns whether each of the words is part of what's displayed.
    pub(super) fn mentions(&self, words: &str) -> bool {
        let shown = [&self.agent, self.display_type(), &self.subject(), &self.reason]
            .join("\n")
            .to_lowercase();
        words.to_lowercase().split_whitespace().all(|word| shown.contains(word))
    }

    /// Returns the time that the writer recorded, or `None` if it can't be parsed.
    pub(super) fn timestamp(&self) -> Option<Stamp> {
        moment::parse_rfc3339(&self.time).ok()
    }

    pub fn format_age(&self) -> String {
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
pub struct OneEntry {
    pub entry: EntryView,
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
