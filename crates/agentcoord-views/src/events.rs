//! Formats the items of an event stream as lines or JSON objects.

use std::collections::HashSet;

use agentcoord::core::ids::Csn;
use agentcoord::core::record::Event;
use agentcoord::messaging::StreamItem;
use agentcoord::monitoring::outcome::{Outcome, Record};
use agentcoord_history::narration::{Description, Detail, Narrator, Repeats, find_task_key};
use agentcoord_util::escape::escape_line;
use anyhow::Context as _;
use serde::Serialize;

use crate::context::Context;
use crate::error::CliError;
use crate::output::{Format, Stamp, json};

/// Formats events in the context's output format. Give it events in order, since later ones rely on names and paths
/// from earlier ones.
pub struct EventFormatter<'a> {
    context: &'a Context,
    /// The nouns to show, such as `lock`. If this is empty, every event is shown.
    nouns: Vec<String>,
    detail: Detail,
    narrator: Narrator,
    /// The agents for which [`EventFormatter::format_for_stream`] has already shown a refusal.
    refused: HashSet<String>,
}

/// An item of an event stream, ready for output.
#[derive(Clone, Debug, Default)]
pub struct Line {
    /// This is empty if the item is hidden.
    pub text: String,
    /// If the item is a refusal: who was refused, and how many times in a row.
    pub refusal: Option<(String, Repeats)>,
    /// The kind of event, such as `lock`, or `landing`.
    pub noun: String,
    /// Who caused it, such as `agent:finch`.
    pub actor: String,
    /// The short ID of the task that it's about.
    pub task: Option<String>,
}

impl<'a> EventFormatter<'a> {
    pub fn new(context: &'a Context, detail: Detail) -> Self {
        let is_for_people = context.options().format == Format::Table;
        let detail = if is_for_people { detail } else { Detail::All };

        Self {
            context,
            nouns: Vec::new(),
            detail,
            narrator: Narrator::new(detail),
            refused: HashSet::new(),
        }
    }

    /// Hides events about other nouns, unless `nouns` is empty.
    pub fn only_nouns(self, nouns: Vec<String>) -> Self {
        Self { nouns, ..self }
    }

    /// Reads the locks that are held right now, so that their release can be described by path.
    pub async fn load_held_locks(&mut self) -> Result<(), CliError> {
        Ok(self.narrator.load_held_locks(self.context.connection().await?).await?)
    }

    /// Formats an item as a line of output.
    pub async fn format(&mut self, item: StreamItem) -> Result<Line, CliError> {
        let format = self.context.options().format;

        let text = match item {
            StreamItem::Event(event) => return self.format_event(&event, format).await,
            StreamItem::Gap { from, to } => format_missing_range("gap", from, to, format),
            StreamItem::Lost { from, to } => format_missing_range("lost", from, to, format),
            StreamItem::Ahead { since, last } => format_unknown_start(since, last, format),
        };
        Ok(Line {
            text,
            ..Line::default()
        })
    }

    /// Formats an item for output that can't take a line back. People see a refusal the first time, and again if it's
    /// repeated so often that the event log stops counting.
    pub async fn format_for_stream(&mut self, item: StreamItem) -> Result<String, CliError> {
        let Line { text, refusal, .. } = self.format(item).await?;

        if let Some((who, repeats)) = refusal
            && self.detail == Detail::Normal
        {
            let is_first_for_agent = self.refused.insert(who);
            let was_shown = !is_first_for_agent && repeats.count > 1;
            if was_shown && !repeats.is_capped {
                return Ok(String::new());
            }
        }
        Ok(text)
    }

    async fn format_event(&mut self, event: &Event, format: Format) -> Result<Line, CliError> {
        let connection = self.context.connection().await?;

        // Describe even hidden events, because later ones need the names and paths in them.
        let mut description = self.narrator.describe_request(connection, event).await?;
        if let Some(sentence) = &mut description.sentence {
            *sentence += &Repeats::from_event(event).to_string();
        }

        let actor = description.actor.clone();
        let text = match format {
            _ if !self.is_wanted(event) => String::new(),
            Format::Table => match &description.sentence {
                Some(sentence) => format_line(event, sentence),
                // People don't see internal events.
                None => String::new(),
            },
            Format::Id => format!("{}\n", event.csn.0),
            Format::Json | Format::Jsonl => format_json(event, description)?,
        };

        let record = Record::from_event(event);
        let noun = match record.as_ref().map(|record| &record.outcome) {
            Some(Outcome::Refused(_)) => "lock",
            Some(Outcome::Worked(_)) => "task",
            Some(_) => "landing",
            None => noun_of_verb(&event.verb),
        };
        let refusal = record.filter(|record| matches!(record.outcome, Outcome::Refused(_)));
        Ok(Line {
            refusal: refusal.map(|record| (record.who, Repeats::from_event(event))),
            noun: noun.to_owned(),
            task: find_task_key(event),
            text,
            actor,
        })
    }

    fn is_wanted(&self, event: &Event) -> bool {
        let noun = noun_of_verb(&event.verb);
        self.nouns.is_empty() || self.nouns.iter().any(|wanted| wanted == noun)
    }
}

/// Returns what a verb is about, such as `lock` for `lock/acquire`.
fn noun_of_verb(verb: &str) -> &str {
    match verb.split('/').next().unwrap_or_default() {
        // Whoever watches approvals or tasks also wants the ones that workflows create.
        "workflow" if verb == "workflow/ask" => "approval",
        "workflow" | "schedule" => "task",
        noun => noun,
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
    /// The refusal, landing, check, build or wait that the event recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    record: Option<Record>,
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
    // This is the `12:00:00` in `2026-01-31T12:00:00Z`.
    let time_of_day = timestamp.get(11..19).unwrap_or_default();

    format!("{}  {time_of_day}  {}\n", event.csn.0, escape_line(sentence))
}

fn format_json(event: &Event, Description { actor, sentence }: Description) -> Result<String, CliError> {
    let text = sentence.unwrap_or_else(|| format!("{actor}: {}", event.verb));
    let changes = event
        .images
        .iter()
        .filter(|image| !image.table.is_internal())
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
        record: Record::from_event(event),
    };
    let object = serde_json::to_string(&view).context("could not write an event as JSON")?;

    Ok(json::escape_invisible(&object) + "\n")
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
