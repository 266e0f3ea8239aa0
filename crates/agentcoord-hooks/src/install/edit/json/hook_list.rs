//! Finds the commands in an event's list of entries.
//!
//! An entry is either a command, or a group with its own list of commands, which is called `hooks`.

use jsonc_parser::cst::CstNode;
use serde_json::{Map, Value};

use super::document::parse_value;

pub(super) const HOOKS_KEY: &str = "hooks";

/// A command in an event's list.
pub(super) struct Hook {
    /// Its own settings, together with its group's.
    pub(super) settings: Map<String, Value>,
    /// The part of the file that only exists for this command. That's its whole entry, unless its group has others too.
    pub(super) node: CstNode,
}

impl Hook {
    /// Returns a setting, or an empty string if it's missing or isn't text.
    pub(super) fn get(&self, key: &str) -> &str {
        self.settings.get(key).and_then(Value::as_str).unwrap_or_default()
    }
}

/// Lists the commands in some entries.
pub(super) fn list_hooks(entries: &[CstNode]) -> Vec<Hook> {
    let read_settings = |node: &CstNode| match parse_value(&node.to_string()) {
        Some(Value::Object(settings)) => settings,
        _ => Map::new(),
    };

    let mut hooks = Vec::new();
    for entry in entries {
        let group = entry.as_object().and_then(|entry| entry.array_value(HOOKS_KEY));
        let commands = group.map_or_else(|| vec![entry.clone()], |group| group.elements());

        for command in &commands {
            let mut settings = read_settings(entry);
            settings.extend(read_settings(command));
            settings.remove(HOOKS_KEY);

            let node = if commands.len() > 1 { command } else { entry }.clone();
            hooks.push(Hook { settings, node });
        }
    }
    hooks
}
