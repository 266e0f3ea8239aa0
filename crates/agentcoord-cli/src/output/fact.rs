//! An answer of a few plain lines, such as what a command has done.

use serde::{Serialize, Serializer};
use serde_json::Value;

use super::{Page, Render};

/// What a command has done or found out.
#[derive(Debug)]
pub(crate) struct Fact {
    lines: Vec<String>,
    ids: Vec<String>,
    /// The fields of the JSON, in their order.
    data: Vec<(&'static str, Value)>,
}

impl Fact {
    pub(crate) fn new<const N: usize>(
        line: impl Into<String>,
        id: impl Into<String>,
        data: [(&'static str, Value); N],
    ) -> Self {
        Self { lines: vec![line.into()], ids: vec![id.into()], data: data.into() }
    }

    /// Returns an answer without ids.
    pub(crate) fn of_lines<const N: usize>(lines: Vec<String>, data: [(&'static str, Value); N]) -> Self {
        Self { lines, ids: Vec::new(), data: data.into() }
    }

    /// Returns a line for each of some files. `name` is their field in the JSON.
    pub(crate) fn of_each(name: &'static str, files: Vec<String>, line: impl Fn(&String) -> String) -> Self {
        Self { lines: files.iter().map(line).collect(), data: vec![(name, files.as_slice().into())], ids: files }
    }

    /// Returns the same answer with a line that says why it has none.
    pub(crate) fn or_line(mut self, none: &str) -> Self {
        self.lines.extend(self.lines.is_empty().then(|| none.to_owned()));
        self
    }
}

impl Serialize for Fact {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.data.iter().map(|(name, value)| (name, value)))
    }
}

impl Render for Fact {
    fn table(&self, page: &mut Page) {
        self.lines.iter().for_each(|line| page.line(line));
    }

    fn ids(&self) -> Vec<String> {
        self.ids.clone()
    }
}
