//! The environment that a command line starts in.

use std::fmt;
use std::path::Path;

/// The working directory and environment variables that a command line starts with.
#[derive(Clone, Copy)]
pub struct ShellEnv<'a> {
    pub(super) cwd: &'a Path,
    pub(super) lookup_variable: &'a dyn Fn(&str) -> Option<String>,
}

impl<'a> ShellEnv<'a> {
    /// `lookup_variable` is called for variables that the command line uses without setting them. If it returns `None`,
    /// the words that contain the variable are skipped.
    pub fn new(cwd: &'a Path, lookup_variable: &'a dyn Fn(&str) -> Option<String>) -> Self {
        Self { cwd, lookup_variable }
    }
}

impl fmt::Debug for ShellEnv<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShellEnv")
            .field("cwd", &self.cwd)
            .finish_non_exhaustive()
    }
}
