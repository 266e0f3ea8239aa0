//! A worker of an earlier release.

use std::path::PathBuf;

/// A worker that was started before an upgrade, and is still running.
#[derive(Clone, Debug)]
pub struct OlderWorker {
    /// The branch that it's landing.
    pub branch: String,
    /// The worktree that the branch came from.
    pub root: PathBuf,
    /// Its process ID. SIGTERM cancels its landing.
    pub process: u32,
}
