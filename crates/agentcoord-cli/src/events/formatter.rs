//! Converts events to lines and objects.

use agentcoord::Live;
use agentcoord::core::lock::{LockPath, PathState};
use agentcoord::core::record::Event;
use agentcoord::core::table::Table;
use agentcoord::escape::escape_line;
use serde::Serialize;

use super::known::Known;
use super::sentence;
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Format, Stamp, json};

pub(crate) struct Teller<'a> {
    context: &'a Context,
    nouns: Vec<String>,
    known: Known,
}

/// An event for programs.
#[derive(Serialize)]
struct EventView<'a> {
    csn: u64,
    at: Stamp,
    verb: &'a str,
    by: &'a str,
    text: &'a str,
    changes: Vec<Change<'a>>,
}

/// A record that was written or deleted.
#[derive(Serialize)]
struct Change<'a> {
    table: &'static str,
    key: &'a str,
    deleted: bool,
}

impl<'a> Teller<'a> {
    pub(crate) fn new(context: &'a Context, nouns: Vec<String>) -> Self {
        Self {
            context,
            nouns,
            known: Known::default(),
        }
    }

    pub(crate) fn remember(&mut self, held: Vec<(LockPath, PathState)>) {
        self.known.remember(held);
    }

    /// Returns the text for an item of a stream; empty for a filtered event.
    pub(crate) async fn tell(&mut self, live: Live) -> Result<String, CliError> {
        let format = self.context.options().format;
        let missing = |what: &str, from: u64, to: u64| match format {
            Format::Table => format!("{what}: events {from} to {to}\n"),
            Format::Json | Format::Jsonl => format!("{{\"{what}\":{{\"from\":{from},\"to\":{to}}}}}\n"),
            Format::Id => String::new(),
        };
        match live {
            Live::Gap { from, to } => Ok(missing("gap", from.0, to.0)),
            Live::Lost { from, to } => Ok(missing("lost", from.0, to.0)),
            Live::Ahead { since, last } => Ok(match format {
                Format::Table => format!(
                    "event {since} is not in the log, which ends with event {last}: the number is from another \
                     workspace, or the store has lost the event; new events follow\n"
                ),
                Format::Json | Format::Jsonl => format!("{{\"ahead\":{{\"since\":{since},\"last\":{last}}}}}\n"),
                Format::Id => String::new(),
            }),
            Live::Event(event) => self.event(&event).await,
        }
    }

    /// Returns the principal of an event, and what people read about it; none for an internal event.
    pub(crate) async fn describe(&mut self, event: &Event) -> Result<(String, Option<String>), CliError> {
        self.known.learn(self.context, event).await?;
        let by = self.known.actor(&event.actor);
        let sentence = sentence::of(event, &by, &self.known);
        // This comes after the description, which needs the paths of an ended lock.
        self.known.forget(event);
        Ok((by, sentence))
    }

    async fn event(&mut self, event: &Event) -> Result<String, CliError> {
        let noun = event.verb.split('/').next().unwrap_or_default();
        let wanted = self.nouns.is_empty() || self.nouns.iter().any(|n| n == noun);
        // Also for an event that is not shown: later ones need the names and paths in it.
        let (by, sentence) = self.describe(event).await?;
        // Events without a description are internal, so people do not see them.
        let is_for_people = self.context.options().format == Format::Table;
        if !wanted || is_for_people && sentence.is_none() {
            return Ok(String::new());
        }
        let text = sentence.unwrap_or_else(|| format!("{by}: {}", event.verb));
        Ok(match self.context.options().format {
            Format::Table => {
                let at = Stamp(event.at).rfc3339();
                format!(
                    "{}  {}  {}\n",
                    event.csn.0,
                    at.get(11..19).unwrap_or_default(),
                    escape_line(&text)
                )
            }
            Format::Id => format!("{}\n", event.csn.0),
            Format::Json | Format::Jsonl => {
                let changes = event.images.iter().filter(|image| !is_plumbing(image.table));
                let changes = changes.map(|image| Change {
                    table: image.table.name(),
                    key: &image.key,
                    deleted: image.record.is_empty(),
                });
                let view = EventView {
                    csn: event.csn.0,
                    at: Stamp(event.at),
                    verb: &event.verb,
                    by: &by,
                    text: &text,
                    changes: changes.collect(),
                };
                let json = serde_json::to_string(&view);
                let json = json.map_err(|cause| CliError::internal("an event cannot be written as JSON", cause))?;
                json::visible(&json) + "\n"
            }
        })
    }
}

/// Returns whether a table is internal, so that its changes are not shown.
fn is_plumbing(table: Table) -> bool {
    matches!(table, Table::Ring | Table::Client | Table::Key)
}
