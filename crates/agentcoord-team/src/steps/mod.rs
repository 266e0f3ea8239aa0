//! Reads a task's log as the steps that its agents have taken. They look the same for every coding agent.

mod events;
mod parser;
mod session;
#[cfg(test)]
mod tests;
mod tools;

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use agentcoord::core::task::Task;
use serde::Serialize;

use self::parser::Parser;
use crate::agent::to_earlier_log;

/// One thing that has happened on a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    /// Its position in the log, counting from 1.
    pub number: u64,
    /// What sort of step it is.
    pub kind: StepKind,
    /// Its subject, with secrets masked and without terminal escapes. It may have several lines, and is untrusted.
    pub text: String,
    /// For an output, a diff or an error, the number of the step that has caused it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<u64>,
}

/// What a step's text is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum StepKind {
    /// A sentence about an agent that begins a turn.
    Turn,
    /// A message or an answer for the agent, which is in that turn's prompt.
    Told,
    /// An agent's message.
    Said,
    /// A file or a web page that it has read.
    Read,
    /// What it has searched for.
    Searched,
    /// A file that it has changed, created or deleted.
    Edited,
    /// A shell command.
    Ran,
    /// Any other tool.
    Used,
    /// The end of a command's output.
    Output,
    /// The lines that an edit removes and adds.
    Diff,
    /// Why a call or a request to the model has failed.
    Error,
    /// A line from a plain command, or one that we don't understand.
    Text,
}

/// Follows the log of one task, and keeps its latest steps.
#[derive(Debug)]
pub struct StepReader {
    path: PathBuf,
    /// How much of the log has been read, or `None` at first.
    offset: Option<u64>,
    max_steps: usize,
    steps: VecDeque<Step>,
    parser: Parser,
}

impl StepReader {
    /// Creates a reader that keeps `max_steps` steps. The log needn't exist yet.
    pub fn new(path: PathBuf, max_steps: usize) -> Self {
        Self {
            path,
            offset: None,
            max_steps,
            steps: VecDeque::new(),
            parser: Parser::default(),
        }
    }

    /// Reads whatever has been added to the log.
    pub fn catch_up(&mut self) -> io::Result<()> {
        let file = match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            file => file?,
        };
        let length = file.metadata()?.len();

        // A log that has shrunk has been renamed, along with whatever we hadn't read yet.
        if self.offset.is_none_or(|offset| offset > length) {
            let earlier = to_earlier_log(&self.path);
            // An agent could make that a link to any other file.
            if fs::symlink_metadata(&earlier).is_ok_and(|metadata| metadata.is_file()) {
                self.read_lines(File::open(earlier)?)?;
            }
            self.offset = Some(0);
        }
        self.read_lines(file)
    }

    /// Leaves a line that's still being written for the next time.
    fn read_lines(&mut self, mut file: File) -> io::Result<()> {
        let offset = self.offset.get_or_insert(0);
        file.seek(SeekFrom::Start(*offset))?;
        let mut reader = BufReader::new(file);
        let mut line = Vec::new();

        while reader.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
            *offset += line.len() as u64;
            let text = String::from_utf8_lossy(&line[..line.len() - 1]);
            self.steps.extend(self.parser.read_line(&text));
            self.steps.drain(..self.steps.len().saturating_sub(self.max_steps));
            line.clear();
        }
        Ok(())
    }

    /// Returns the log's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the latest steps, oldest first.
    pub fn steps(&self) -> &VecDeque<Step> {
        &self.steps
    }

    /// Returns the step that best says what the agent is doing.
    pub fn find_latest_action(&self) -> Option<&Step> {
        self.steps.iter().rfind(|step| match step.kind {
            StepKind::Output | StepKind::Diff => false,
            StepKind::Error => step.cause.is_none(),
            // For a coding agent, that's just a warning or a log line.
            StepKind::Text => !self.parser.has_coding_agent(),
            _ => true,
        })
    }

    /// Returns the shell command that opens the latest coding agent's session, if that can't disturb the run.
    pub fn write_session_command(&self, task: &Task) -> Option<String> {
        self.parser.session.as_ref()?.write_command(task)
    }
}
