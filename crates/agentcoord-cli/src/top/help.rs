//! The list of keys that `?` opens.

use agentcoord_views::output::{Page, Render};
use agentcoord_views::panes::actions::{Access, ROW_TYPES, RowType};
use serde::Serialize;

const NAVIGATION_KEYS: [(&str, &str); 6] = [
    ("1 to 8, tab", "switch panes"),
    (
        "up, down, j, k",
        "select a row or scroll (also page up, page down, g and G)",
    ),
    ("enter", "show the row in full"),
    ("esc", "back"),
    ("/", "filter the rows"),
    ("q", "quit"),
];

#[derive(Serialize)]
pub(super) struct KeyHelp {
    #[serde(skip)]
    access: Access,
}

impl KeyHelp {
    pub(super) fn new(access: Access) -> Self {
        Self { access }
    }
}

impl Render for KeyHelp {
    fn table(&self, page: &mut Page) {
        page.fields(NAVIGATION_KEYS.map(|(key, meaning)| (key, Some(meaning.to_owned()))));
        page.gap();

        if self.access == Access::ReadOnly {
            page.line("Actions are disabled by --read-only.");
            return;
        }

        page.fields(ROW_TYPES.map(|row_type| (row_type.name, Some(list_action_keys(&row_type)))));
        page.gap();
        page.fields([("space", Some("mark rows to act on several at once".to_owned()))]);
        page.gap();
        page.line("Each action shows its target and the exact command, then asks you to confirm.");
    }
}

fn list_action_keys(row_type: &RowType) -> String {
    let keys: Vec<String> = row_type
        .actions
        .iter()
        .map(|action| format!("{} {}", action.kind.key(), action.kind.label()))
        .collect();
    keys.join(", ")
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    #[test]
    fn a_key_means_the_same_everywhere() {
        let mut meanings: HashMap<&str, &str> = ["j", "k", "g", "q"].map(|key| (key, "navigation")).into();

        for action in ROW_TYPES.iter().flat_map(|row_type| row_type.actions) {
            let meaning = action.kind.form_value();
            assert_eq!(*meanings.entry(action.kind.key()).or_insert(meaning), meaning);
        }
    }
}
