//! Finds the commands in an event's list of entries.
//!
//! An entry is either a command, or a group with its own list of commands, which is called `hooks`.

use jsonc_parser::ast::{self, Array};
use jsonc_parser::common::{Range, Ranged};
use serde::de::IgnoredAny;
use serde_json::{Map, Value};

use super::syntax::{Child, parse_value};

pub(super) const HOOKS_KEY: &str = "hooks";

/// A command in an event's list.
pub(super) struct Hook {
    /// Its own settings, together with its group's.
    pub(super) settings: Map<String, Value>,
    /// Whether the text that only exists for this command is strict JSON, and so has no comments.
    pub(super) is_plain: bool,
    /// The command, if its group has others too, followed by its entry.
    pub(super) ancestry: Vec<Child>,
}

impl Hook {
    /// Returns a setting, or an empty string if it's missing or isn't text.
    pub(super) fn get(&self, key: &str) -> &str {
        self.settings.get(key).and_then(Value::as_str).unwrap_or_default()
    }
}

/// Lists the commands in a list, which has been parsed from `text`.
pub(super) fn list_hooks(text: &str, list: &Array<'_>) -> Vec<Hook> {
    let slice = |range: Range| &text[range.start..range.end];
    let read_settings = |value: &ast::Value<'_>| match parse_value(slice(value.range())) {
        Some(Value::Object(settings)) => settings,
        _ => Map::new(),
    };

    let mut hooks = Vec::new();
    for (index, entry) in list.elements.iter().enumerate() {
        let group = entry.as_object().and_then(|entry| entry.get_array(HOOKS_KEY));
        let commands = group.map_or(std::slice::from_ref(entry), |group| &group.elements);

        for (position, command) in commands.iter().enumerate() {
            let mut settings = read_settings(entry);
            settings.extend(read_settings(command));
            settings.remove(HOOKS_KEY);

            let mut ancestry = vec![Child::element(list, index)];
            if let Some(group) = group
                && commands.len() > 1
            {
                ancestry.insert(0, Child::element(group, position));
            }
            hooks.push(Hook {
                settings,
                is_plain: serde_json::from_str::<IgnoredAny>(slice(ancestry[0].range())).is_ok(),
                ancestry,
            });
        }
    }
    hooks
}
