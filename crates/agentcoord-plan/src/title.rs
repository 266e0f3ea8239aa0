//! Reads what a plan has left in a task's title: its label, and its list of dependencies.

use crate::formats::prose::{Label, parse_label, parse_title_label};

/// How a remark in parentheses starts if it only lists dependencies.
const DEPENDENCY_REMARKS: [&str; 4] = ["depends on ", "depends: ", "blocked by ", "deps: "];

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

/// Drops a closing remark such as `(depends on T1)`, which the queue keeps track of by itself.
#[must_use]
pub fn shorten_title(title: &str) -> &str {
    let split = title.strip_suffix(')').and_then(|rest| rest.rsplit_once(" ("));
    let is_about_dependencies = |remark: &str| {
        let remark = remark.to_lowercase();
        DEPENDENCY_REMARKS.iter().any(|start| remark.starts_with(start))
    };

    match split {
        Some((start, remark)) if is_about_dependencies(remark) => start,
        _ => title,
    }
}
