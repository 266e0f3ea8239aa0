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

/// A title that starts with a label, such as `Task 2: Add a reader`.
pub(crate) struct LabelledTitle<'a> {
    pub(crate) label: Label,
    /// The label as it's written: `Task 2`.
    pub(crate) spelling: &'a str,
    /// What follows the label and its punctuation: `Add a reader`.
    pub(crate) rest: &'a str,
}

/// Splits the label off a title, if it has one.
pub(crate) fn split_label(title: &str) -> Option<LabelledTitle<'_>> {
    let (label, rest) = parse_title_label(title)?;

    // A word that merely ends in a number, as in `OAuth2 login`, only counts if punctuation sets it apart.
    let is_unmistakable = label.is_explicit() || label.is_bare();
    if !is_unmistakable && !rest.starts_with([':', '.']) {
        return None;
    }

    let prefix = &title[..title.len() - rest.len()];
    Some(LabelledTitle {
        label,
        spelling: prefix.trim_start_matches(|letter: char| !letter.is_alphanumeric()),
        rest: rest.trim_start_matches([':', '.', ')', '-', ' ']),
    })
}
