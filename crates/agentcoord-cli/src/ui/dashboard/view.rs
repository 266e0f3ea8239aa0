//! What a page shows, and the address of each.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde::Deserialize;

use crate::commands::panes::{KINDS, PANES, Pane};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum View {
    /// What needs a person, then the agents.
    Overview,
    Pane(Pane),
    /// The last events.
    Log,
    /// What a row stands for: the command that shows it, and its argument.
    Row(&'static str, String),
}

/// What a person has chosen in a view. It is the query of the address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct Choice {
    /// The words that rows must contain.
    pub(super) find: String,
    /// The row of the inbox that is shown in full.
    pub(super) open: String,
}

impl View {
    /// Returns the view at an address, without its first slash. That of a row begins with the noun of its command.
    pub(super) fn at(path: &str) -> Option<Self> {
        if let Some((noun, row)) = path.split_once('/') {
            // Only commands that show a row are found here. An address cannot run another one.
            let command = KINDS
                .iter()
                .map(|kind| kind.opens)
                .find(|opens| self::noun(opens) == noun);
            return command.map(|command| Self::Row(command, row.to_owned()));
        }
        Self::menu()
            .chain([Self::INBOX])
            .find(|view| view.address() == format!("/{path}"))
    }

    /// All that needs a person. The overview begins with it.
    pub(super) const INBOX: Self = Self::Pane(PANES[0]);

    /// Returns the views that every page links to.
    pub(super) fn menu() -> impl Iterator<Item = Self> {
        [Self::Overview]
            .into_iter()
            .chain(PANES.into_iter().skip(1).map(Self::Pane))
            .chain([Self::Log])
    }

    /// Returns the view of the menu that a view belongs to, such as the list of a row.
    pub(super) fn list(&self) -> Self {
        let opens = match self {
            Self::Row(opens, _) => opens,
            _ if *self == Self::INBOX => return Self::Overview,
            _ => return self.clone(),
        };
        let is_list = |view: &Self| matches!(view, Self::Pane(pane) if noun(pane.command) == noun(opens));
        Self::menu().find(is_list).unwrap_or(Self::Overview)
    }

    pub(super) fn address(&self) -> String {
        match self {
            Self::Overview => "/".to_owned(),
            Self::Pane(pane) => format!("/{}", pane.title.to_lowercase()),
            Self::Log => "/log".to_owned(),
            Self::Row(opens, row) => address(opens, row),
        }
    }

    pub(super) fn title(&self) -> &str {
        match self {
            Self::Overview => "Overview",
            Self::Pane(pane) => pane.title,
            Self::Log => "Log",
            Self::Row(_, row) => row,
        }
    }
}

impl Choice {
    /// Returns the address of a view with another row in full, or with none.
    pub(super) fn opening(&self, view: &View, row: &str) -> String {
        let pairs = [("find", self.find.as_str()), ("open", row)]
            .into_iter()
            .filter(|(_, value)| !value.is_empty());
        let pairs: Vec<String> = pairs
            .map(|(name, value)| format!("{name}={}", encoded(value)))
            .collect();
        if pairs.is_empty() {
            view.address()
        } else {
            format!("{}?{}", view.address(), pairs.join("&"))
        }
    }

    /// Returns whether these texts have all the words that a person looks for.
    pub(super) fn finds<'a>(&self, texts: impl Iterator<Item = &'a String>) -> bool {
        if self.find.is_empty() {
            return true;
        }
        let all = texts.map(|text| text.to_lowercase()).collect::<Vec<_>>().join("\n");
        self.find
            .to_lowercase()
            .split_whitespace()
            .all(|word| all.contains(word))
    }
}

fn noun(command: &str) -> &str {
    command.split(' ').next().unwrap_or_default()
}

/// Returns the address of what a row stands for, by the command that shows it.
pub(super) fn address(opens: &str, id: &str) -> String {
    format!("/{}/{}", noun(opens), encoded(id))
}

/// What stands in an address as it is. The path of a lock is the rest of its address, so its `/` stay.
const PLAIN: AsciiSet = NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'/')
    .remove(b'@');

fn encoded(text: &str) -> PercentEncode<'_> {
    utf8_percent_encode(text, &PLAIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_view_is_found_at_its_address() {
        for view in View::menu() {
            assert_eq!(View::at(&view.address()[1..]), Some(view));
        }
        let task = View::Row("tasks show", "3f".to_owned());
        assert_eq!(task.list().address(), "/tasks");
        assert_eq!(View::at("tasks/3f"), Some(task));
        assert_eq!(View::at("store/purge"), None);
        assert_eq!(address("locks show", "src/ä b?.rs"), "/locks/src/%C3%A4%20b%3F.rs");
    }

    #[test]
    fn all_words_are_found_in_any_cell() {
        let row = ["heron", "Rotate the KEYS"].map(str::to_owned);
        for (find, is_found) in [("", true), ("keys heron", true), (" ro ", true), ("keys teal", false)] {
            let choice = Choice {
                find: find.to_owned(),
                ..Choice::default()
            };
            assert_eq!(choice.finds(row.iter()), is_found, "{find}");
        }
    }
}
