//! The only module that writes to stdout and stderr. The answer goes to stdout, everything else to stderr.
//!
//! A command returns a view. The view's [`Render`] defines its table, its ids and its JSON.

mod fact;
mod fitting;
pub(crate) mod grid;
pub(crate) mod json;
pub(crate) mod logging;
pub(crate) mod needs;
pub(crate) mod page;
pub(crate) mod text;
pub(crate) mod tone;

use std::io::{ErrorKind, IsTerminal, Write};
use std::ops::ControlFlow;

use agentcoord::core::op::Actor;
use agentcoord::escape::{escape_block, escape_line};
use agentcoord_system::quote::shell_quote;
use clap::ValueEnum;
use serde::Serialize;

pub(crate) use self::fact::Fact;
#[cfg(feature = "top")]
pub(crate) use self::grid::Subject;
pub(crate) use self::grid::{Grid, Total};
pub(crate) use self::json::Meta;
pub(crate) use self::page::Page;
pub(crate) use self::tone::{Colour, Tone};
pub(crate) use crate::clock::{Stamp, ago};
use crate::error::CliError;
use crate::exit::Exit;

/// Writes what a list answers to `-o id` and `-o jsonl`: a line for each of its `items`.
macro_rules! items {
    ($id:expr) => {
        fn ids(&self) -> Vec<String> {
            self.items.iter().map($id).collect()
        }

        fn lines(&self) -> Option<$crate::output::json::Lines> {
            $crate::output::json::lines(&self.items)
        }
    };
}
pub(crate) use items;

/// How to answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// For people.
    #[default]
    Table,
    /// One object.
    Json,
    /// One item a line.
    Jsonl,
    /// Ids only, one a line.
    Id,
}

/// The settings for answers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Form<'a> {
    pub(crate) format: Format,
    pub(crate) colour: Colour,
    /// The agent that the caller has named, for the commands in errors.
    pub(crate) agent: Option<&'a str>,
}

/// How the answer of a command looks. Its serialized form is the JSON `data`.
pub(crate) trait Render: 'static {
    /// Prints the answer for people.
    fn table(&self, page: &mut Page);

    /// Returns the lines of `-o id`.
    fn ids(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the items of a list, a line of JSON each (see [`json::lines`]); none for all other answers.
    fn lines(&self) -> Option<json::Lines> {
        None
    }

    fn exit(&self) -> Exit {
        Exit::Done
    }

    /// Returns true when stdout is used for other output. No format then writes the answer.
    fn silent(&self) -> bool {
        false
    }

    /// Returns the messages that count as read once this answer was written.
    fn receipt(&self) -> Option<&Receipt> {
        None
    }

    /// Returns the lock or claim that the answer reports. If the answer cannot be written, the error names it instead.
    fn taken(&self) -> Option<Taken> {
        None
    }
}

/// The answer of a command that has written its output itself.
impl Render for Exit {
    fn table(&self, _page: &mut Page) {}

    fn exit(&self) -> Exit {
        *self
    }

    fn silent(&self) -> bool {
        true
    }
}

/// A lock or claim that lasts until it is released.
#[derive(Debug)]
pub(crate) struct Taken {
    /// What is taken, in a sentence.
    pub(crate) fact: String,
    /// The command that releases it, without the program and its global flags.
    pub(crate) undo: String,
}

/// The messages to mark as read, once the whole answer was written.
#[derive(Debug)]
pub(crate) struct Receipt {
    /// The owner of the inbox.
    pub(crate) actor: Actor,
    /// The number of the last message.
    pub(crate) up_to: u64,
}

/// The answer of any command.
pub(crate) trait Answer: Render {
    /// Returns the answer as JSON.
    fn json(&self) -> serde_json::Result<String>;

    /// Returns the JSON envelope around the answer.
    fn envelope(&self, meta: &Meta) -> serde_json::Result<String>;
}

impl<T: Render + Serialize> Answer for T {
    fn json(&self) -> serde_json::Result<String> {
        serde_json::to_string(self)
    }

    fn envelope(&self, meta: &Meta) -> serde_json::Result<String> {
        json::envelope(self, meta)
    }
}

/// A view, or an answer that is boxed already: the possible results of a command.
pub(crate) trait IntoAnswer {
    fn into_answer(self) -> Box<dyn Answer>;
}

impl<T: Render + Serialize> IntoAnswer for T {
    fn into_answer(self) -> Box<dyn Answer> {
        Box::new(self)
    }
}

impl IntoAnswer for Box<dyn Answer> {
    fn into_answer(self) -> Box<dyn Answer> {
        self
    }
}

/// Writes an answer to stdout. Returns the exit code, and whether the whole answer was written.
pub(crate) fn emit(answer: &dyn Answer, meta: &Meta, form: Form<'_>) -> (Exit, bool) {
    if answer.silent() {
        return (answer.exit(), false);
    }
    match rendered(answer, meta, form) {
        Ok(text) => match (put(&text), answer.taken()) {
            (Ok(()), _) => (answer.exit(), true),
            // A reader such as `head` ends early. But a lock that the answer reports must not get lost with it.
            (Err(error), None) if error.kind() == ErrorKind::BrokenPipe => (answer.exit(), false),
            (Err(error), taken) => (fail(&unwritten(&error, taken, form), form.format), false),
        },
        Err(cause) => (
            fail(
                &CliError::internal("the answer cannot be written as JSON", cause),
                form.format,
            ),
            false,
        ),
    }
}

/// # Errors
/// When it cannot be written as JSON.
pub(crate) fn rendered(answer: &dyn Answer, meta: &Meta, form: Form<'_>) -> serde_json::Result<String> {
    let list = |lines: Vec<String>| lines.into_iter().map(|line| line + "\n").collect::<String>();
    match form.format {
        Format::Table => {
            let mut page = Page::of_terminal(form.colour);
            answer.table(&mut page);
            Ok(page.finish())
        }
        Format::Id => Ok(list(answer.ids().iter().map(|id| escape_line(id)).collect())),
        Format::Jsonl => {
            let lines = answer.lines().unwrap_or_else(|| answer.json().map(|line| vec![line]))?;
            Ok(list(lines.iter().map(|line| json::visible(line)).collect()))
        }
        Format::Json => answer.envelope(meta).map(|text| json::visible(&text) + "\n"),
    }
}

fn put(text: &str) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush())
}

/// Returns the error for an answer that could not be written. It names the lock or claim that the answer reports.
fn unwritten(error: &std::io::Error, taken: Option<Taken>, form: Form<'_>) -> CliError {
    let Some(Taken { fact, undo }) = taken else {
        return CliError::internal("stdout", error);
    };
    let agent = form
        .agent
        .map(|name| format!("--as {} ", shell_quote(name)))
        .unwrap_or_default();
    CliError::internal("stdout", format!("{error}; nevertheless, {fact}"))
        .next("to undo this", format!("agentcoord {agent}{undo}"))
}

/// Writes text to stdout. Breaks with the exit code when no more can be written: a reader that is gone is no failure, and
/// any other error is printed.
pub(crate) fn write(text: &str) -> ControlFlow<Exit> {
    match put(text) {
        Ok(()) => ControlFlow::Continue(()),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => ControlFlow::Break(Exit::Done),
        Err(error) => ControlFlow::Break(fail(&CliError::internal("stdout", error), Format::Table)),
    }
}

/// Writes text to stdout. A missing reader is no failure.
pub(crate) fn print(text: &str) -> Exit {
    write(text).break_value().unwrap_or(Exit::Done)
}

/// Returns stdout, for an answer that is too long to be kept in memory.
pub(crate) fn stdout() -> impl Write {
    std::io::stdout().lock()
}

pub(crate) fn is_screen() -> bool {
    std::io::stdout().is_terminal()
}

/// Writes text to stderr. Foreign text in it cannot control the terminal, apart from line ends and tabs. Write errors
/// are ignored.
pub(crate) fn complain(foreign: &str) {
    draw(&escape_block(foreign));
}

/// Writes text to stderr that may move the cursor. It must not contain foreign text.
pub(crate) fn draw(own: &str) {
    drop(std::io::stderr().lock().write_all(own.as_bytes()));
}

/// A writer for log lines, based on [`complain`].
pub(crate) struct Complaints;

impl Write for Complaints {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        complain(&String::from_utf8_lossy(line));
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Forwards a command's stderr unchanged.
pub(crate) fn relay(bytes: &[u8]) {
    drop(std::io::stderr().lock().write_all(bytes));
}

pub(crate) fn is_watched() -> bool {
    std::io::stderr().is_terminal()
}

/// Writes an error to stderr, and returns the exit code.
pub(crate) fn fail(error: &CliError, format: Format) -> Exit {
    match format {
        Format::Json | Format::Jsonl => complain(&json::error(error)),
        Format::Table | Format::Id => complain(&text::error(error)),
    }
    error.exit
}
