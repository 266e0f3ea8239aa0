//! An answer of a few plain lines, such as what a command has done.

use serde::{Serialize, Serializer};
use serde_json::Value;

use super::tone::Line;
use super::{Page, Render, Tone};
use crate::exit::Exit;

/// What a command has done or found out.
#[derive(Debug)]
pub(crate) struct Fact {
    lines: Vec<String>,
    /// A line in a tone, after the plain ones.
    last: Option<Line>,
    ids: Vec<String>,
    /// The fields of the JSON, in their order.
    data: Vec<(&'static str, Value)>,
    exit: Exit,
}

impl Fact {
    pub(crate) fn new<const N: usize>(
        line: impl Into<String>,
        id: impl Into<String>,
        data: [(&'static str, Value); N],
    ) -> Self {
        Self::of_lines(vec![line.into()], data).with_ids(vec![id.into()])
    }

    /// Returns an answer without ids.
    pub(crate) fn of_lines<const N: usize>(lines: Vec<String>, data: [(&'static str, Value); N]) -> Self {
        Self {
            lines,
            last: None,
            ids: Vec::new(),
            data: data.into(),
            exit: Exit::Done,
        }
    }

    /// Returns a line for each of some files. `name` is their field in the JSON.
    pub(crate) fn of_each(name: &'static str, files: Vec<String>, line: impl Fn(&String) -> String) -> Self {
        Self::of_lines(files.iter().map(line).collect(), [(name, files.as_slice().into())]).with_ids(files)
    }

    pub(crate) fn with_ids(self, ids: Vec<String>) -> Self {
        Self { ids, ..self }
    }

    /// Returns the same answer with a last line in a tone.
    pub(crate) fn with_last(self, tone: Tone, line: String) -> Self {
        Self {
            last: Some((tone, line)),
            ..self
        }
    }

    pub(crate) fn with_exit(self, exit: Exit) -> Self {
        Self { exit, ..self }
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
        self.last.iter().for_each(|(tone, line)| page.toned(*tone, line));
    }

    fn ids(&self) -> Vec<String> {
        self.ids.clone()
    }

    fn exit(&self) -> Exit {
        self.exit
    }
}
