//! Histories of concurrent processes, recorded while they run and checked afterward.
//!
//! Each process writes its own file, recording every call before it's made and every outcome after it arrives.
//! Timestamps come from a clock shared by all processes on the host. The file survives if its process is killed. A call
//! with no outcome may or may not have taken effect. [`locks`] and [`tasks`] define what the calls mean.

mod linear;
pub mod locks;
pub mod tasks;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use agentcoord_system::machine::boot_clock;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Returns the time in nanoseconds on a monotonic clock shared by all processes on the host.
#[must_use]
pub fn now() -> u64 {
    u64::try_from(boot_clock().as_nanos()).unwrap_or(u64::MAX)
}

/// A line in a history file.
#[derive(Serialize, Deserialize)]
enum Line<C, O> {
    Invoked { at: u64, number: u64, call: C },
    Returned { at: u64, number: u64, outcome: O },
}

/// A call made by a process, and its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation<C, O> {
    /// The process that made the call.
    pub process: u32,
    /// The call's number within the process, starting at 0.
    pub number: u64,
    /// The time just before the call.
    pub invoked: u64,
    /// The call.
    pub call: C,
    /// The time just after the outcome arrived, and the outcome itself. `None` if the outcome is unknown.
    pub returned: Option<(u64, O)>,
}

/// Writes the history of one process.
#[derive(Debug)]
pub struct Recorder {
    file: File,
    next: u64,
}

impl Recorder {
    /// Creates a process's history file. The process number must be unique within the directory.
    ///
    /// # Panics
    /// If the file can't be created. The other methods panic if it can't be written.
    #[must_use]
    pub fn create(directory: &Path, process: u32) -> Self {
        let file = File::create_new(directory.join(process.to_string())).expect("a new file for the history");
        Self { file, next: 0 }
    }

    /// Records a call that is about to be made. Returns its number.
    pub fn invoke<C: Serialize>(&mut self, call: C) -> u64 {
        let number = self.next;
        self.next += 1;
        self.write(&Line::<C, ()>::Invoked {
            at: now(),
            number,
            call,
        });
        number
    }

    /// Records the outcome of a call.
    pub fn complete<O: Serialize>(&mut self, number: u64, outcome: O) {
        self.write(&Line::<(), O>::Returned {
            at: now(),
            number,
            outcome,
        });
    }

    /// Writes a line in a single unbuffered write, so that nothing recorded is lost if the process is killed.
    fn write<C: Serialize, O: Serialize>(&mut self, line: &Line<C, O>) {
        let mut bytes = serde_json::to_vec(line).expect("a line is JSON");
        bytes.push(b'\n');
        self.file.write_all(&bytes).expect("the history can be written");
    }
}

/// Reads every process's file and returns the calls in order.
///
/// # Panics
/// If a file wasn't written by a [`Recorder`].
#[must_use]
pub fn read<C: DeserializeOwned, O: DeserializeOwned>(directory: &Path) -> Vec<Operation<C, O>> {
    let mut history = Vec::new();
    for entry in fs::read_dir(directory).expect("the history directory is readable") {
        let entry = entry.expect("a directory entry");
        let process = entry.file_name().to_string_lossy().parse().expect("a process' number");
        let bytes = fs::read(entry.path()).expect("a history is readable");

        // A process that's killed in the middle of a write leaves part of a line. It hasn't acted on that line yet.
        let lines = bytes.split_inclusive(|&byte| byte == b'\n');
        let mut operations = BTreeMap::new();
        for line in lines.filter(|line| line.ends_with(b"\n")) {
            match serde_json::from_slice(line).expect("a valid history line") {
                Line::Invoked { at, number, call } => {
                    let operation = Operation {
                        process,
                        number,
                        invoked: at,
                        call,
                        returned: None,
                    };
                    operations.insert(number, operation);
                }
                Line::Returned { at, number, outcome } => {
                    operations.get_mut(&number).expect("a call before its outcome").returned = Some((at, outcome));
                }
            }
        }

        history.extend(operations.into_values());
    }

    history.sort_by_key(|operation| operation.invoked);
    history
}

/// Formats a history's calls for an error message, one per line, with milliseconds since the first call.
fn format_calls<C: std::fmt::Debug, O: std::fmt::Debug>(history: &[&Operation<C, O>]) -> String {
    let start = history.first().map_or(0, |first| first.invoked);
    let millis = |at: u64| (at.saturating_sub(start)) as f64 / 1e6;
    let line = |operation: &&Operation<C, O>| match &operation.returned {
        Some((at, outcome)) => format!(
            "  {:>9.3} to {:>9.3}  process {}: {:?} -> {outcome:?}",
            millis(operation.invoked),
            millis(*at),
            operation.process,
            operation.call
        ),
        None => format!(
            "  {:>9.3} to       ?    process {}: {:?}",
            millis(operation.invoked),
            operation.process,
            operation.call
        ),
    };
    history.iter().map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_whose_outcome_was_cut_off_has_not_returned() {
        let directory = tempfile::tempdir().expect("a directory");
        let mut recorder = Recorder::create(directory.path(), 1);
        let number = recorder.invoke("lock");
        recorder.complete(number, "granted");
        let length = recorder.file.metadata().expect("a file").len();
        recorder.file.set_len(length - 5).expect("a shorter file");

        let history = read::<String, String>(directory.path());
        assert!(matches!(history[..], [Operation { returned: None, .. }]));
    }
}
