//! Reads the label that a plan has left in a task's title.

use crate::formats::prose::{Label, parse_label, parse_title_label};

/// A label that someone has typed, such as `T1` or `2.3`.
#[derive(Debug)]
pub struct TaskLabel(Label);

impl TaskLabel {
    /// Returns `None` unless the whole text is a label.
    #[must_use]
    pub fn parse(typed: &str) -> Option<Self> {
        let (label, rest) = parse_label(typed.trim())?;
        rest.is_empty().then_some(Self(label))
    }

    /// Whether a title starts with this label. `T1` also matches `T001` and `Task 1:`.
    #[must_use]
    pub fn starts(&self, title: &str) -> bool {
        parse_title_label(title).is_some_and(|(label, _)| label == self.0)
    }
}

/// Returns a title's label, how that's spelled, and the rest of the title. `OAuth2 login` has no label.
pub(crate) fn split_label(title: &str) -> Option<(Label, &str, &str)> {
    let (label, rest) = parse_title_label(title)?;
    let is_label = label.is_explicit() || label.is_bare() || rest.starts_with([':', '.']);
    let text = title[..title.len() - rest.len()].trim_start_matches(|letter: char| !letter.is_alphanumeric());
    is_label.then(|| (label, text, rest.trim_start_matches([':', '.', ')', '-', ' '])))
}
