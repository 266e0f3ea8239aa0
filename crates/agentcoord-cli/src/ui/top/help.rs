//! The keys, as `?` shows them.

use serde::Serialize;

use crate::commands::panes;
use crate::output::{Page, Render};

#[derive(Serialize)]
pub(super) struct Keys {
    /// True when no key may change anything.
    pub(super) read_only: bool,
}

impl Render for Keys {
    fn table(&self, page: &mut Page) {
        let keys = [
            ("1 to 7, tab", "another pane"),
            (
                "up, down, j, k",
                "select a row, or scroll; also page up, page down, g and G",
            ),
            ("enter", "show the row in full"),
            ("esc", "back"),
            ("/", "show only rows with a text"),
            ("q", "quit"),
        ];
        page.fields(keys.map(|(key, does)| (key, Some(does.to_owned()))));
        page.gap();
        if self.read_only {
            page.line("--read-only: no key changes anything");
            return;
        }
        page.fields(panes::KINDS.map(|kind| {
            let keys = kind
                .actions
                .iter()
                .map(|action| format!("{} {}", &action.name[..1], action.name));
            (kind.name, Some(keys.collect::<Vec<_>>().join(", ")))
        }));
        page.gap();
        page.fields([(
            "space",
            Some("mark rows, so that an action applies to all of them".to_owned()),
        )]);
        page.gap();
        page.line("An action shows what it is about and the exact command, and asks you before it runs.");
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    #[test]
    fn a_key_means_the_same_everywhere() {
        let mut known: HashMap<&str, &str> = ["j", "k", "g", "q"].map(|key| (key, "")).into();
        for action in panes::KINDS.iter().flat_map(|kind| kind.actions) {
            assert_eq!(*known.entry(&action.name[..1]).or_insert(action.name), action.name);
        }
    }
}
