//! Formats the items of an event stream as lines or JSON objects.

use agentcoord::Live;
use agentcoord::core::ids::Csn;
use agentcoord::core::record::Event;
use agentcoord::core::store::Backend;
use agentcoord::core::table::Table;
use agentcoord::escape::escape_line;
use serde::Serialize;

use super::name_cache::NameCache;
use super::sentences::describe_event;
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Format, Stamp, json};

/// Formats events in the context's output format. Give it events in order, since later ones rely on names and paths
/// from earlier ones.
pub(crate) struct EventFormatter<'a> {
    context: &'a Context,
    /// The nouns to show, such as `lock`. If this is empty, every event is shown.
    nouns: Vec<String>,
    names: NameCache,
}

/// An event in words.
pub(crate) struct Description {
    /// Who caused it, such as `agent:finch` or `human:ada`.
    pub(crate) actor: String,
    /// What happened, or `None` for an internal event.
    pub(crate) sentence: Option<String>,
}

impl<'a> EventFormatter<'a> {
    pub(crate) fn new(context: &'a Context) -> Self {
        Self {
            context,
            nouns: Vec::new(),
            names: NameCache::default(),
        }
    }

    /// Hides events about other nouns, unless `nouns` is empty.
    pub(crate) fn only_nouns(self, nouns: Vec<String>) -> Self {
        Self { nouns, ..self }
    }

    /// Reads the locks that are held right now, so that their release can be described by path.
    pub(crate) async fn load_held_locks(&mut self) -> Result<(), CliError> {
        let locks = self.context.store().await?.locks().list().await?;
        self.names.add_held_locks(locks);
        Ok(())
    }

    /// Formats an item as a line of output. The result is empty if the item is hidden.
    pub(crate) async fn format(&mut self, item: Live) -> Result<String, CliError> {
        let format = self.context.options().format;

        match item {
            Live::Event(event) => self.format_event(&event, format).await,
            Live::Gap { from, to } => Ok(format_missing_range("gap", from, to, format)),
            Live::Lost { from, to } => Ok(format_missing_range("lost", from, to, format)),
            Live::Ahead { since, last } => Ok(format_unknown_start(since, last, format)),
        }
    }

    /// Works out who caused an event and what happened.
    pub(crate) async fn describe(&mut self, event: &Event) -> Result<Description, CliError> {
        self.names.prepare_for_event(self.context, event).await?;
        let actor = self.names.actor_name(&event.actor);
        let sentence = describe_event(event, &actor, &self.names);
        self.names.finish_event(event);

        Ok(Description { actor, sentence })
    }

    async fn format_event(&mut self, event: &Event, format: Format) -> Result<String, CliError> {
        // Describe even hidden events, because later ones need the names and paths in them.
        let description = self.describe(event).await?;
        if !self.is_wanted(event) {
            return Ok(String::new());
        }

        Ok(match format {
            Format::Table => match &description.sentence {
                Some(sentence) => format_line(event, sentence),
                // People don't see internal events.
                None => String::new(),
            },
            Format::Id => format!("{}\n", event.csn.0),
            Format::Json | Format::Jsonl => format_json(event, description)?,
        })
    }

    fn is_wanted(&self, event: &Event) -> bool {
        let noun = event.verb.split('/').next().unwrap_or_default();
        self.nouns.is_empty() || self.nouns.iter().any(|wanted| wanted == noun)
    }
}

#[derive(Serialize)]
struct EventView<'a> {
    csn: u64,
    at: Stamp,
    verb: &'a str,
    by: &'a str,
    text: &'a str,
    changes: Vec<ChangeView<'a>>,
}

/// A record that was written or deleted.
#[derive(Serialize)]
struct ChangeView<'a> {
    table: &'static str,
    key: &'a str,
    deleted: bool,
}

fn format_line(event: &Event, sentence: &str) -> String {
    let timestamp = Stamp(event.at).rfc3339();
    let time_of_day = timestamp.get(11..19).unwrap_or_default();

    format!("{}  {time_of_day}  {}\n", event.csn.0, escape_line(sentence))
}

fn format_json(event: &Event, Description { actor, sentence }: Description) -> Result<String, CliError> {
    let text = sentence.unwrap_or_else(|| format!("{actor}: {}", event.verb));
    let changes = event
        .images
        .iter()
        .filter(|image| !is_internal_table(image.table))
        .map(|image| ChangeView {
            table: image.table.name(),
            key: &image.key,
            deleted: image.record.is_empty(),
        });

    let view = EventView {
        csn: event.csn.0,
        at: Stamp(event.at),
        verb: &event.verb,
        by: &actor,
        text: &text,
        changes: changes.collect(),
    };
    let object =
        serde_json::to_string(&view).map_err(|cause| CliError::internal("could not write an event as JSON", cause))?;

    Ok(json::visible(&object) + "\n")
}

fn is_internal_table(table: Table) -> bool {
    matches!(table, Table::Ring | Table::Client | Table::Key)
}

/// Reports events that the log no longer keeps (`gap`), or that the backend lost after they were shown (`lost`).
fn format_missing_range(label: &str, Csn(from): Csn, Csn(to): Csn, format: Format) -> String {
    match format {
        Format::Table => format!("{label}: events {from} to {to}\n"),
        Format::Json | Format::Jsonl => format!("{{\"{label}\":{{\"from\":{from},\"to\":{to}}}}}\n"),
        Format::Id => String::new(),
    }
}

/// Reports that the stream was asked to start after an event that the log doesn't have yet.
fn format_unknown_start(since: Csn, last: Csn, format: Format) -> String {
    match format {
        Format::Table => format!(
            "event {since} is not in the log, which ends with event {last}. Either the number is from another \
             workspace, or the backend has lost the event. Showing new events.\n"
        ),
        Format::Json | Format::Jsonl => format!("{{\"ahead\":{{\"since\":{since},\"last\":{last}}}}}\n"),
        Format::Id => String::new(),
    }
}
