//! Turns on `hooks.wake` in a person's own settings.

use std::path::Path;

use agentcoord_system::files::real;
use toml_edit::{Document, Item, Value};

use super::error::ConfigError;
use super::file_change::{ChangeKind, FileChange};

/// The longest period that the setting allows, as TOML.
const RECOMMENDED_PERIOD: &str = "\"1h\"";

/// Adds the setting to this file, and leaves the rest of it as it is.
pub fn turn_on_waking(file: &Path) -> Result<(), ConfigError> {
    // People link this file into a repository of dotfiles. If it doesn't exist yet, there's no link to follow.
    let path = real(file).unwrap_or_else(|_| file.to_owned());
    let mut change = FileChange::read(&file.to_string_lossy(), path)?;

    change.new_text = Some(add_setting(change.old_text.as_deref().unwrap_or_default())?);
    change.kind = ChangeKind::Extend;
    change.write()
}

fn add_setting(text: &str) -> Result<String, ConfigError> {
    // The file was valid when the command read its settings.
    let settings = Document::parse(text).map_err(|_| ConfigError::ChangedSincePlanned)?;
    let setting = format!("wake = {RECOMMENDED_PERIOD}");
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let Some(hooks) = settings.get("hooks") else {
        let gap = if text.is_empty() { "" } else { newline };
        return Ok(format!("{text}{gap}[hooks]{newline}{setting}{newline}"));
    };

    let mut text = text.to_owned();
    let start = hooks.span().map_or(0, |span| span.start);
    match (hooks.get("wake").and_then(Item::span), hooks) {
        (Some(value), _) => text.replace_range(value, RECOMMENDED_PERIOD),
        (None, Item::Table(table)) if !table.is_implicit() && !table.is_dotted() => {
            let header_end = text[start..]
                .find(['\r', '\n'])
                .map_or(text.len(), |length| start + length);
            text.insert_str(header_end, &format!("{newline}{setting}"));
        }
        (None, Item::Value(Value::InlineTable(table))) if !table.is_dotted() => {
            let comma = if table.is_empty() { "" } else { "," };
            text.insert_str(start + 1, &format!(" {setting}{comma}"));
        }
        (None, _) => text.insert_str(start, &format!("hooks.{setting}{newline}")),
    }

    match Document::parse(text.as_str()) {
        Ok(_) => Ok(text),
        Err(_) => Err(ConfigError::ForeignFile {
            command: format!("hooks.{setting}"),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_joins_the_section_however_that_is_written() {
        for (before, after) in [
            ("a = 1", "a = 1\n[hooks]\nwake = \"1h\"\n"),
            ("[hooks] # mine\na = 1", "[hooks] # mine\nwake = \"1h\"\na = 1"),
            ("hooks.a = 1", "hooks.wake = \"1h\"\nhooks.a = 1"),
            ("hooks = { wake = '0' }", "hooks = { wake = \"1h\" }"),
            ("hooks = { a = 1 }", "hooks = { wake = \"1h\", a = 1 }"),
            ("[hooks]\r\n", "[hooks]\r\nwake = \"1h\"\r\n"),
        ] {
            assert_eq!(add_setting(before).as_deref(), Ok(after));
        }
    }
}
