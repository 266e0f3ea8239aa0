//! Logs to stderr, for `-v` and for long-running commands.

use std::io::{self, Write};
use std::sync::{Mutex, PoisonError};

use agentcoord_views::context::Console;
use tracing_subscriber::filter::LevelFilter;

use super::{StderrWriter, say, stderr_is_terminal, write_stderr};

/// Shows a context's notes and warnings on stderr.
pub(crate) const CONSOLE: Console = Console {
    say,
    warn,
    is_terminal: stderr_is_terminal,
    start_logging: start,
};

static LAST_WARNING: Mutex<String> = Mutex::new(String::new());

/// Starts logging warnings to stderr, and more with each `-v`. Calling it again has no effect.
pub(crate) fn start(verbosity: u8) {
    let level = match verbosity {
        0 => LevelFilter::WARN,
        1 => LevelFilter::INFO,
        2 => LevelFilter::DEBUG,
        _ => LevelFilter::TRACE,
    };
    let subscriber = tracing_subscriber::fmt()
        .with_max_level(level)
        .with_ansi(false)
        .without_time()
        .with_target(false);

    // This only fails if logging has already started.
    drop(match verbosity {
        0 => subscriber.with_level(false).with_writer(|| Warnings).try_init(),
        _ => subscriber.with_writer(|| StderrWriter).try_init(),
    });
}

/// Prints a warning, unless it repeats the last one. A command and the library may both notice the same problem.
pub(crate) fn warn(text: &str) {
    let mut last = LAST_WARNING.lock().unwrap_or_else(PoisonError::into_inner);

    if *last != text {
        write_stderr(&format!("warning: {text}\n"));
        text.clone_into(&mut last);
    }
}

/// Prints log lines like a command's own warnings.
struct Warnings;

impl Write for Warnings {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        warn(String::from_utf8_lossy(line).trim());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
