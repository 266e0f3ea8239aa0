//! How a running import passes on warnings and progress.

use crate::warning::Warning;

/// Receives an import's warnings and progress as they come up.
pub trait Reporter: Sync {
    /// Passes a warning on to the user.
    fn warn(&self, warning: &Warning);

    /// Starts a stage with `total` units of work. The stage ends when the bar is dropped.
    fn start_stage(&self, stage: Stage, total: u64) -> Box<dyn ProgressBar>;
}

/// A reporter that ignores everything.
impl Reporter for () {
    fn warn(&self, _warning: &Warning) {}

    fn start_stage(&self, _stage: Stage, _total: u64) -> Box<dyn ProgressBar> {
        Box::new(())
    }
}

/// A pass over JSON lines, which can take a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Checking every line. Progress is measured in bytes.
    Validating,
    /// Creating the tasks. Progress is measured in tasks.
    Writing,
}

/// Shows how far a [`Stage`] has come.
pub trait ProgressBar: Send + Sync {
    /// Reports that `done` units of work are finished.
    fn set_position(&self, done: u64);
}

/// A bar that shows nothing.
impl ProgressBar for () {
    fn set_position(&self, _done: u64) {}
}
