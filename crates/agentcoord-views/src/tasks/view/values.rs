//! Shows the start of a step's result or of a message.

use agentcoord::core::json::JsonText;
use agentcoord::core::workflow::TaskMessage;
use agentcoord_util::text::truncate;
use serde::{Deserialize, Serialize};

use crate::output::{Grid, Page, Stamp, Tone, ago};

const MAX_RESULT_CHARS: usize = 120;

#[derive(Clone, Debug, Serialize)]
pub(super) struct MessageView {
    message: JsonText,
    by: String,
    at: Stamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<String>,
}

impl From<TaskMessage> for MessageView {
    fn from(sent: TaskMessage) -> Self {
        Self {
            message: JsonText::parse_or_quote(&sent.json),
            by: sent.by,
            at: Stamp(sent.at),
            topic: sent.topic,
        }
    }
}

pub(super) fn print_unread(messages: &[MessageView], max_rows: usize, page: &mut Page) {
    if messages.is_empty() {
        return;
    }

    let mut grid = Grid::new(["SENT", "BY", "TOPIC", "TEXT"]).prose(["TEXT"]);
    for MessageView { message, by, at, topic } in messages {
        let topic = topic.clone().unwrap_or_default();
        grid.row(Tone::Plain, [ago(*at), by.clone(), topic, shorten_result(message)]);
    }
    page.gap();
    page.line("unread messages");
    page.excerpt(grid, max_rows);
}

/// How Python saves a result that isn't plain JSON.
#[derive(Deserialize)]
struct TypedResult {
    #[serde(rename = "$agentcoord.type")]
    class: String,
    value: JsonText,
}

/// Returns the class and the value of a result that has a type.
pub(super) fn split_typed(result: &JsonText) -> Option<(String, JsonText)> {
    if !result.get().starts_with('{') {
        return None;
    }
    let TypedResult { class, value } = serde_json::from_str(result.get()).ok()?;
    Some((class, value))
}

pub(super) fn shorten_text(text: &str) -> String {
    let start = truncate(text.trim(), MAX_RESULT_CHARS);
    start.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the start of a result, on one line.
pub(super) fn shorten_result(result: &JsonText) -> String {
    if let Some((class, value)) = split_typed(result) {
        return truncate(&format!("{class} {}", value.get()), MAX_RESULT_CHARS);
    }
    match result.to_text() {
        Some(text) if !text.trim().is_empty() => shorten_text(&text),
        _ => truncate(result.get(), MAX_RESULT_CHARS),
    }
}
