//! The only module that uses the terminal. A command's result goes to stdout, and everything else to stderr.

#![allow(clippy::disallowed_methods, reason = "other modules go through this one")]

pub(crate) mod input;
pub(crate) mod live;
pub(crate) mod logging;
pub(crate) mod progress;

use std::io::{ErrorKind, IsTerminal, Write};
use std::ops::ControlFlow;

use agentcoord_system::quote::shell_quote;
use agentcoord_util::environment::Environment;
use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::wrapping::wrap;
use agentcoord_views::output::{Answer, Colour, Format, Meta, Page, Taken, json, text};
use anyhow::Context as _;
use terminal_size::{Height, Width, terminal_size_of};

/// The width to assume if the terminal's is unknown.
const DEFAULT_WIDTH: usize = 120;
/// The width to use without a terminal. Nothing is truncated, because the reader may be a script or an agent.
const UNLIMITED_WIDTH: usize = 1 << 16;

/// Prints a result to stdout. Returns the exit code, and whether all of it was written.
pub(crate) fn emit(answer: &dyn Answer, meta: &Meta, context: &Context) -> (Exit, bool) {
    let options = context.options();
    if answer.silent() {
        return (answer.exit(), false);
    }

    let text = match render(answer, meta, context) {
        Ok(text) => text,
        Err(error) => return (fail(&error.into(), options.format), false),
    };

    match (write_stdout(&text), answer.taken()) {
        (Ok(()), _) => (answer.exit(), true),
        // Readers such as `head` exit early, which is fine unless the caller would miss that it now holds a lock.
        (Err(error), None) if error.kind() == ErrorKind::BrokenPipe => (answer.exit(), false),
        (Err(error), taken) => (fail(&write_error(&error, taken, context), options.format), false),
    }
}

/// Renders a result in the requested format.
pub(crate) fn render(answer: &dyn Answer, meta: &Meta, context: &Context) -> anyhow::Result<String> {
    let options = context.options();
    const JSON_FAILURE: &str = "could not write the output as JSON";
    let join_lines = |lines: Vec<String>| lines.into_iter().map(|line| line + "\n").collect::<String>();

    match options.format {
        Format::Table => {
            let mut page = create_page(options.colour).with_directory(options.directory.as_deref());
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
fn write_error(error: &std::io::Error, taken: Option<Taken>, context: &Context) -> CliError {
    let Some(Taken { fact, undo }) = taken else {
        return CliError::internal("stdout", error);
    };

    let agent = context
        .settings()
        .agent()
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
    let rows: Vec<String> = text.split('\n').flat_map(|line| wrap(line, width.into())).collect();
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

/// Creates a page for stdout. `COLUMNS` and `LINES` override the size of the terminal.
pub(crate) fn create_page(colour: Colour) -> Page {
    let is_terminal = std::io::stdout().is_terminal();
    let size = terminal_size_of(std::io::stdout());

    let number = |name: &str| {
        Environment::process()
            .variable(name)
            .and_then(|value| value.parse::<usize>().ok())
            .filter(|n| *n > 0)
    };
    let is_dumb = Environment::process()
        .variable("TERM")
        .is_some_and(|term| term == "dumb");
    // A terminal that doesn't know its size reports 0.
    let width = number("COLUMNS").or(size.map(|(Width(columns), _)| columns.into()).filter(|n| *n > 0));
    let width = width.unwrap_or(if is_terminal { DEFAULT_WIDTH } else { UNLIMITED_WIDTH });
    let height = number("LINES").or(size.map(|(_, Height(rows))| rows.into()).filter(|n| *n > 0));

    let colour = match colour {
        Colour::Always => true,
        Colour::Never => false,
        Colour::Auto => is_terminal && !is_dumb,
    };
    Page::new(width, height).with_terminal(is_terminal, colour)
}
