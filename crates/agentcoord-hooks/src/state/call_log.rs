//! What `doctor` tells about the hooks of a program: when they were called last, and what went wrong. They cannot tell it
//! themselves, because a hook never fails.

use std::path::Path;

use agentcoord::cache_file;
use serde::{Deserialize, Serialize};

use super::memory::now;

/// The note about calls that name no known program.
pub(crate) const UNKNOWN: &str = "unknown";
/// The note about the calls of `doctor`, which must not count as those of a program.
pub(crate) const CHECKED: &str = "checked";

/// The calls of a program's hooks: a note in the state directory. One that cannot be read or written is as good as an empty
/// one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Calls {
    /// The time of the last call, in milliseconds; 0: none.
    pub(crate) last: u64,
    pub(crate) problem: Option<Problem>,
}

/// A call that could not do its work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Problem {
    /// The time, in milliseconds.
    pub(crate) at: u64,
    /// What went wrong.
    pub(crate) what: String,
}

impl Calls {
    pub(crate) fn of(state_dir: &Path, program: &str) -> Self {
        Self::change(state_dir, program, |calls| calls.clone())
    }

    pub(crate) fn change<T>(state_dir: &Path, program: &str, change: impl FnOnce(&mut Self) -> T) -> T {
        cache_file::update(&state_dir.join("hook-calls").join(program), change)
    }

    /// Adds a call, and the reason why it could not do its work.
    pub(super) fn add(state_dir: &Path, program: &str, problem: Option<String>) {
        Self::change(state_dir, program, |calls| {
            calls.last = now();
            // `doctor` shows a problem for a day, also when the calls after it have worked.
            calls.problem = problem
                .map(|what| Problem { at: calls.last, what })
                .or(calls.problem.take());
        });
    }
}
