//! Finds programs as a shell does.

use std::path::PathBuf;

use agentcoord_system::programs;
use tokio::process::Command;

/// Returns the directories of `PATH`.
pub(crate) fn search_path() -> Vec<PathBuf> {
    std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).collect()
}

pub(crate) fn is_installed(program: &str) -> bool {
    search_path().iter().any(|dir| programs::within(dir, program).is_some())
}

/// Returns a call of the program that a shell would start for a name.
pub(crate) fn program(name: &str) -> Command {
    Command::new(programs::startable(name, &search_path()))
}
