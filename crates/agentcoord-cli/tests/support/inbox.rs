//! Reads a person's inbox.

use serde_json::Value;

use super::terminal::Terminal;

/// Returns the kind, the agent or ID, and the text of each item in the inbox.
pub(crate) fn inbox_rows(terminal: &Terminal) -> Vec<[String; 3]> {
    let inbox = terminal.data(&["inbox"])["items"].take();
    let text = |item: &Value, field: &str| item[field].as_str().unwrap_or_default().to_owned();
    let to_row = |item: &Value| {
        let agent = text(item, "agent");
        [
            text(item, "kind"),
            if agent.is_empty() { text(item, "id") } else { agent },
            text(item, "what"),
        ]
    };

    inbox.as_array().unwrap().iter().map(to_row).collect()
}
