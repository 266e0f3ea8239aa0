//! The only module that writes to stdout and stderr. A command's result goes to stdout, and everything else to stderr.
//!
//! A command returns a view. The view's [`Render`] defines its table, its IDs and its JSON.

#![allow(clippy::disallowed_methods, reason = "other modules go through this one")]

pub(crate) mod backlog;
mod fact;
mod fitting;
pub(crate) mod grid;
pub(crate) mod inbox;
pub(crate) mod json;
mod label;
pub(crate) mod live;
pub(crate) mod logging;
pub(crate) mod losses;
pub(crate) mod markdown;
pub(crate) mod needs;
pub(crate) mod origin;
pub(crate) mod page;
pub(crate) mod pause;
pub(crate) mod payload;
pub(crate) mod reply;
pub(crate) mod tags;
pub(crate) mod text;
pub(crate) mod tone;
mod wrapping;

use std::io::{ErrorKind, IsTerminal, Write};
use std::ops::ControlFlow;
use std::path::Path;

use agentcoord::core::op::Actor;
use agentcoord_system::quote::shell_quote;
use agentcoord_util::escape::{escape_block, escape_line};
use anyhow::Context as _;
use clap::ValueEnum;
use serde::Serialize;
use terminal_size::{Width, terminal_size_of};

pub(crate) use self::fact::Fact;
#[cfg(feature = "top")]
pub(crate) use self::grid::Subject;
pub(crate) use self::grid::{Grid, Total};
pub(crate) use self::json::Meta;
pub(crate) use self::label::Label;
pub(crate) use self::page::Page;
pub(crate) use self::tone::{Colour, Tone};
pub(crate) use crate::clock::{Stamp, ago};
use crate::error::CliError;
use crate::exit::Exit;

/// Implements `-o id` and `-o jsonl` for a list, with one line for each of its `items`.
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

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    #[default]
    Table,
    /// A single JSON object.
    Json,
    /// One JSON object per line.
    Jsonl,
    /// Only IDs, one per line.
    Id,
}

/// The options that control how a result is rendered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RenderOptions<'a> {
    pub(crate) format: Format,
    pub(crate) colour: Colour,
    /// The agent that the caller named, for use in the commands that errors suggest.
    pub(crate) agent: Option<&'a str>,
    /// The directory that the caller gave to `-C`.
    pub(crate) directory: Option<&'a Path>,
}

/// How a command's result is displayed. Its serialized form is the `data` field in JSON output.
pub(crate) trait Render: 'static {
    /// Renders the result for people.
    fn table(&self, page: &mut Page);

    /// Returns the lines of `-o id`.
    fn ids(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns a list's items as lines of JSON (see [`json::lines`]), or `None` if the result isn't a list.
    fn lines(&self) -> Option<json::Lines> {
        None
    }

    fn exit(&self) -> Exit {
        Exit::Done
    }

    /// Returns true if stdout is being used for something else, in which case the result isn't printed in any format.
    fn silent(&self) -> bool {
        false
    }

    /// Returns the messages to mark as read once this result has been printed.
    fn receipt(&self) -> Option<&Receipt> {
        None
    }

    /// Returns the lock or claim that this result reports, so that the error can name it if printing fails.
    fn taken(&self) -> Option<Taken> {
        None
    }
}

/// The result of a command that has already printed its own output.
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
    /// A sentence that describes what was locked or claimed.
    pub(crate) fact: String,
    /// The subcommand that releases it, without global options.
    pub(crate) undo: String,
}

/// The messages to mark as read once the whole result has been printed.
#[derive(Debug)]
pub(crate) struct Receipt {
    /// The owner of the inbox.
    pub(crate) actor: Actor,
    /// The number of the last message.
    pub(crate) up_to: u64,
}

/// The result of any command.
pub(crate) trait Answer: Render {
    /// Serializes the result as JSON.
    fn json(&self) -> serde_json::Result<String>;

    /// Serializes the result inside the JSON envelope.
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

/// Anything that a command can return: a view, or a result that's already boxed.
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

/// Prints a result to stdout. Returns the exit code, and whether all of it was written.
pub(crate) fn emit(answer: &dyn Answer, meta: &Meta, options: RenderOptions<'_>) -> (Exit, bool) {
    if answer.silent() {
        return (answer.exit(), false);
    }

    let text = match render(answer, meta, options) {
        Ok(text) => text,
        Err(error) => return (fail(&error.into(), options.format), false),
    };

    match (write_stdout(&text), answer.taken()) {
        (Ok(()), _) => (answer.exit(), true),
        // Readers such as `head` exit early, which is fine unless the caller would miss that it now holds a lock.
        (Err(error), None) if error.kind() == ErrorKind::BrokenPipe => (answer.exit(), false),
        (Err(error), taken) => (fail(&write_error(&error, taken, options), options.format), false),
    }
}

/// Renders a result in the requested format.
pub(crate) fn render(answer: &dyn Answer, meta: &Meta, options: RenderOptions<'_>) -> anyhow::Result<String> {
    const JSON_FAILURE: &str = "could not write the output as JSON";
    let join_lines = |lines: Vec<String>| lines.into_iter().map(|line| line + "\n").collect::<String>();

    match options.format {
        Format::Table => {
            let mut page = Page::for_terminal(options.colour).with_directory(options.directory);
            answer.table(&mut page);
            Ok(page.finish())
        }
        Format::Id => Ok(join_lines(answer.ids().iter().map(|id| escape_line(id)).collect())),
        Format::Jsonl => {
            let lines = answer
                .lines()
                .unwrap_or_else(|| answer.json().map(|line| vec![line]))
                .context(JSON_FAILURE)?;
            Ok(join_lines(
                lines.iter().map(|line| json::escape_invisible(line)).collect(),
            ))
        }
        Format::Json => {
            let envelope = answer.envelope(meta).context(JSON_FAILURE)?;
            Ok(json::escape_invisible(&envelope) + "\n")
        }
    }
}

fn write_stdout(text: &str) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush())
}

/// Builds the error for a result that couldn't be printed. It names any lock or claim that the result reports.
fn write_error(error: &std::io::Error, taken: Option<Taken>, options: RenderOptions<'_>) -> CliError {
    let Some(Taken { fact, undo }) = taken else {
        return CliError::internal("stdout", error);
    };

    let agent = options
        .agent
        .map(|name| format!("--as {} ", shell_quote(name)))
        .unwrap_or_default();
    CliError::internal("stdout", format!("{error}; however, {fact}"))
        .next("undo this", format!("agentcoord {agent}{undo}"))
}

/// Writes text to stdout, and breaks with an exit code if nothing more can be written. A closed pipe counts as success,
/// and any other error is printed.
pub(crate) fn write(text: &str) -> ControlFlow<Exit> {
    match write_stdout(text) {
        Ok(()) => ControlFlow::Continue(()),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => ControlFlow::Break(Exit::Done),
        Err(error) => ControlFlow::Break(fail(&CliError::internal("stdout", error), Format::Table)),
    }
}

/// Writes text to stdout. A closed pipe isn't a failure.
pub(crate) fn print(text: &str) -> Exit {
    write(text).break_value().unwrap_or(Exit::Done)
}

/// Returns stdout, for output that's too large to hold in memory.
pub(crate) fn stdout() -> impl Write {
    std::io::stdout().lock()
}

pub(crate) fn stdout_is_terminal() -> bool {
    std::io::stdout().is_terminal()
}

/// Writes text to stderr, ignoring errors. Control characters other than newlines and tabs are escaped, so untrusted
/// text is safe.
pub(crate) fn write_stderr(text: &str) {
    live::write_above(|| draw(&escape_block(text)));
}

/// Like [`write_stderr`], for prose. On a terminal, long lines break between words.
pub(crate) fn say(text: &str) {
    // A terminal that doesn't know its size reports 0.
    let Some((Width(width @ 1..), _)) = terminal_size_of(std::io::stderr()) else {
        return write_stderr(text);
    };
    let rows: Vec<String> = text
        .split('\n')
        .flat_map(|line| wrapping::wrap(line, width.into()))
        .collect();
    write_stderr(&rows.join("\n"));
}

/// Writes text to stderr without escaping it, so that it can move the cursor. Never pass untrusted text.
pub(crate) fn draw(text: &str) {
    drop(std::io::stderr().lock().write_all(text.as_bytes()));
}

/// A writer for log lines, based on [`write_stderr`].
pub(crate) struct StderrWriter;

impl Write for StderrWriter {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        write_stderr(&String::from_utf8_lossy(line));
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Forwards a command's output unchanged. A slow reader only holds up the caller, not the runtime or the exit.
pub(crate) async fn relay(is_stdout: bool, bytes: Vec<u8>) -> std::io::Result<()> {
    let write = move || {
        if is_stdout {
            let mut out = std::io::stdout().lock();
            out.write_all(&bytes).and_then(|()| out.flush())
        } else {
            std::io::stderr().write_all(&bytes)
        }
    };

    // The runtime would wait for a blocking task when it shuts down.
    let (sender, written) = tokio::sync::oneshot::channel();
    std::thread::Builder::new().spawn(move || drop(sender.send(write())))?;
    written.await.map_err(std::io::Error::other)?
}

pub(crate) fn stderr_is_terminal() -> bool {
    std::io::stderr().is_terminal()
}

/// Lets a child process write to our stderr.
pub(crate) fn share_stderr() -> std::process::Stdio {
    std::io::stderr().into()
}

/// Writes an error to stderr, and returns the exit code.
pub(crate) fn fail(error: &CliError, format: Format) -> Exit {
    match format {
        Format::Json | Format::Jsonl => write_stderr(&json::error(error)),
        Format::Table | Format::Id => say(&text::error(error)),
    }
    error.exit
}
