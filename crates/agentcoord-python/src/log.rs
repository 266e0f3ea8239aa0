//! Forwards the library's warnings, such as a failover from Redis to SQLite, to Python's `agentcoord` logger.
//!
//! They're queued until Python asks for them, which it does during every call.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::Mutex;

use agentcoord_system::fork::PerProcess;
use pyo3::prelude::*;
use tracing_subscriber::filter::LevelFilter;

use crate::runtime::lock;

static LINES: PerProcess<Mutex<VecDeque<String>>> = PerProcess::new();

/// Queues one line for each event.
struct Line;

impl Write for Line {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let line = String::from_utf8_lossy(bytes).trim_end().to_owned();
        lock(LINES.get_or_init(Mutex::default)).push_back(line);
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

/// Removes the oldest warning from the queue.
#[pyfunction]
pub(crate) fn next_warning() -> Option<String> {
    lock(LINES.get()?).pop_front()
}
