//! Reads the end of a check's log.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use anstream::adapter::strip_str;

/// How much of a failed check's output is shown. A test suite can print megabytes, and a coding agent pays to read them.
const MAX_SHOWN_LINES: usize = 20;
const MAX_SHOWN_BYTES: u64 = 4_000;

/// Separates the setup command's output from the check's.
pub(crate) const END_OF_SETUP: &str = "--- end of setup ---";

/// Returns the last line that a check printed, which usually says how many tests ran or were skipped.
pub fn last_line_of_check(log: &Path) -> Option<String> {
    last_lines(log).pop().filter(|line| !line.ends_with(END_OF_SETUP))
}

/// Returns the last lines of a log with colors stripped, or nothing if the log is gone.
pub fn last_lines(log: &Path) -> Vec<String> {
    let text = read_log_end(log, MAX_SHOWN_BYTES).unwrap_or_default();

    let mut lines: Vec<&str> = text.trim_end().lines().collect();
    // If the check has printed nothing, our own marker would pass for its last words.
    if lines.last() == Some(&END_OF_SETUP) {
        lines.clear();
    }
    let first_shown = lines.len().saturating_sub(MAX_SHOWN_LINES);
    lines[first_shown..].iter().map(ToString::to_string).collect()
}

/// Returns the last `max_bytes` of a log, with colors stripped.
pub fn read_log_end(log: &Path, max_bytes: u64) -> io::Result<String> {
    let mut file = File::open(log)?;
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(max_bytes)))?;

    let mut end = Vec::new();
    file.take(max_bytes).read_to_end(&mut end)?;
    Ok(strip_str(&String::from_utf8_lossy(&end)).to_string())
}
