//! Keeps the latest prompts and output of a task's agents on disk.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// At this size a log is renamed and a new one begins, so a task never has more than twice as much.
const MAX_BYTES: u64 = 8 << 20;

/// Only we start a line with one of these. The first is followed by a [`TurnHeader`].
const TURN: &str = "--- turn --- ";
const PROMPT: &str = "--- prompt ---";
const OUTPUT: &str = "--- output ---";

/// What a reader of the log has to know about a turn on a task. Releases up to 868d0451 didn't write it.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TurnHeader {
    /// The agent's name, such as `claude-1`.
    pub(crate) seat: String,
    /// The coding agent, or `None` for any other command.
    pub(crate) program: Option<String>,
    pub(crate) dir: PathBuf,
    pub(crate) purpose: Purpose,
    /// What people have said about the task, as far as it's in the prompt, each with a key.
    pub(crate) messages: Vec<(String, String)>,
}

/// Why an agent gets a turn.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Purpose {
    #[default]
    Work,
    Fix,
    Resolve,
    Conclude,
}

/// A line of a log.
pub(crate) enum LogLine<'a> {
    Turn(TurnHeader),
    PromptBegins,
    OutputBegins,
    Text(&'a str),
}

impl<'a> LogLine<'a> {
    pub(crate) fn parse(line: &'a str) -> Self {
        match line.strip_prefix(TURN).map(serde_json::from_str) {
            Some(Ok(header)) => Self::Turn(header),
            _ if line == PROMPT => Self::PromptBegins,
            _ if line == OUTPUT => Self::OutputBegins,
            _ => Self::Text(line),
        }
    }
}

/// Returns the name that a log gets once it's full.
pub(crate) fn to_earlier_log(path: &Path) -> PathBuf {
    path.with_extension("earlier.log")
}

#[derive(Debug)]
pub(crate) struct Log {
    path: PathBuf,
    file: File,
}

impl Log {
    pub(crate) fn open(path: PathBuf) -> io::Result<Self> {
        let file = File::options().append(true).create(true).open(&path)?;
        Ok(Self { path, file })
    }

    pub(crate) fn write_header(&mut self, header: &TurnHeader) {
        // Only a path that isn't UTF-8 can fail, and the output is still readable without a header.
        if let Ok(json) = serde_json::to_string(header) {
            self.write(format!("\n{TURN}{json}\n").as_bytes());
        }
    }

    pub(crate) fn write_prompt(&mut self, prompt: &str) {
        let lines = prompt.lines().flat_map(|line| guard_line(line.as_bytes()));
        let mut text = format!("\n{PROMPT}\n").into_bytes();
        text.extend(lines.chain(format!("{OUTPUT}\n").into_bytes()));
        self.write(&text);
    }

    pub(crate) fn write_line(&mut self, line: &[u8]) {
        self.write(&guard_line(line));
    }

    /// A full disk is no reason to stop an agent, so failures are only logged.
    fn write(&mut self, bytes: &[u8]) {
        if let Err(error) = self.try_write(bytes) {
            tracing::debug!(%error, "could not write an agent's log");
        }
    }

    fn try_write(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.file.metadata()?.len() >= MAX_BYTES {
            fs::rename(&self.path, to_earlier_log(&self.path))?;
            *self = Self::open(self.path.clone())?;
        }
        self.file.write_all(bytes)
    }
}

/// Ends a line, and indents it if it could pass for one of ours. Otherwise an agent could put words in a person's mouth.
fn guard_line(line: &[u8]) -> Vec<u8> {
    let is_marker = |marker: &&str| line.starts_with(marker.as_bytes());
    let indent = if [TURN, PROMPT, OUTPUT].iter().any(is_marker) {
        " "
    } else {
        ""
    };
    [indent.as_bytes(), line.strip_suffix(b"\n").unwrap_or(line), b"\n"].concat()
}
