//! A simple result that consists of a few lines of text.

use serde::{Serialize, Serializer};
use serde_json::Value;

use super::tone::Line;
use super::{Page, Render, Tone};
use crate::exit::Exit;

/// What a command did or found.
#[derive(Debug)]
pub struct Fact {
    lines: Vec<String>,
    /// A styled line that follows the plain ones.
    last: Option<Line>,
    ids: Vec<String>,
    /// The JSON fields, in order.
    data: Vec<(&'static str, Value)>,
    exit: Exit,
}

impl Fact {
    pub fn new<const N: usize>(
        line: impl Into<String>,
        id: impl Into<String>,
        data: [(&'static str, Value); N],
    ) -> Self {
        Self::from_lines(vec![line.into()], data).with_ids(vec![id.into()])
    }

    /// Creates a result that has no IDs.
    pub fn from_lines<const N: usize>(lines: Vec<String>, data: [(&'static str, Value); N]) -> Self {
        Self {
            lines,
            last: None,
            ids: Vec::new(),
            data: data.into(),
            exit: Exit::Done,
        }
    }

    /// Creates a result with one line per file. `name` is the JSON field that lists the files.
    pub fn from_files(name: &'static str, files: Vec<String>, line: impl Fn(&String) -> String) -> Self {
        Self::from_lines(files.iter().map(line).collect(), [(name, files.as_slice().into())]).with_ids(files)
    }

    pub fn with_ids(self, ids: Vec<String>) -> Self {
        Self { ids, ..self }
    }

    /// Adds a styled line at the end.
    pub fn with_last(self, tone: Tone, line: String) -> Self {
        Self {
            last: Some((tone, line)),
            ..self
        }
    }

    pub fn with_exit(self, exit: Exit) -> Self {
        Self { exit, ..self }
    }

    /// Sets the line to show if there are no others.
    pub fn or_line(mut self, none: &str) -> Self {
        if self.lines.is_empty() {
            self.lines.push(none.to_owned());
        }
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
        for line in &self.lines {
            page.line(line);
        }
        if let Some((tone, line)) = &self.last {
            page.toned(*tone, line);
        }
    }

    fn ids(&self) -> Vec<String> {
        self.ids.clone()
    }

    fn exit(&self) -> Exit {
        self.exit
    }
}
