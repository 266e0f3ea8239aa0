//! The environment that a command line starts in.

use std::fmt;
use std::path::Path;

/// The budget for a command line. One unit is about as much work as producing one byte of text.
const MAX_WORK: usize = 4 << 20;

/// The working directory and environment variables that a command line starts with.
#[derive(Clone, Copy)]
pub struct ShellEnv<'a> {
    pub(super) cwd: &'a Path,
    pub(super) lookup_variable: &'a dyn Fn(&str) -> Option<String>,
    pub(super) max_work: usize,
}

impl<'a> ShellEnv<'a> {
    /// `lookup_variable` is called for variables that the command line uses without setting them. If it returns `None`,
    /// their value is unknown.
    pub fn new(cwd: &'a Path, lookup_variable: &'a dyn Fn(&str) -> Option<String>) -> Self {
        Self {
            cwd,
            lookup_variable,
            max_work: MAX_WORK,
        }
    }

    /// Only follows what's spelled out in the command line, without expanding words, reading files or querying git.
    #[must_use]
    pub fn literal_only(self) -> Self {
        Self { max_work: 0, ..self }
    }
}

impl fmt::Debug for ShellEnv<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShellEnv")
            .field("cwd", &self.cwd)
            .finish_non_exhaustive()
    }
}
