//! Forwards the library's warnings, such as a failover from Redis to SQLite, to Python's `agentcoord` logger.
//!
//! They're emitted on threads that must not call into Python, so they're queued until the program's next call.

use std::io::{self, Write};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{LazyLock, Mutex, PoisonError};

use pyo3::prelude::*;
use tracing_subscriber::filter::LevelFilter;

static LINES: LazyLock<(Sender<String>, Mutex<Receiver<String>>)> = LazyLock::new(|| {
    let (sender, receiver) = channel();
    (sender, Mutex::new(receiver))
});

/// Queues one line for each event.
struct Line;

impl Write for Line {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // This can't fail, because the receiver is never dropped.
        drop(LINES.0.send(String::from_utf8_lossy(bytes).trim_end().to_owned()));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts collecting warnings.
pub(crate) fn collect() {
    let lines = tracing_subscriber::fmt()
        .with_max_level(LevelFilter::WARN)
        .with_writer(|| Line);
    let lines = lines
        .with_ansi(false)
        .with_level(false)
        .with_target(false)
        .without_time();
    // This fails if the module is loaded a second time, in which case the first subscriber stays in place.
    drop(lines.try_init());
}

/// Passes the queued warnings to Python. The mutex is only used while holding the GIL, so a forked process never
/// inherits it locked.
pub(crate) fn deliver(py: Python<'_>) -> PyResult<()> {
    let receiver = LINES.1.lock().unwrap_or_else(PoisonError::into_inner);
    let lines: Vec<String> = receiver.try_iter().collect();
    drop(receiver);
    if !lines.is_empty() {
        let logger = py.import("logging")?.call_method1("getLogger", ("agentcoord",))?;
        for line in lines {
            logger.call_method1("warning", ("%s", line))?;
        }
    }
    Ok(())
}
