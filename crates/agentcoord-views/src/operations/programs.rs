//! Finds programs the way a shell does.

use std::path::PathBuf;

use agentcoord_system::programs;
use agentcoord_util::environment::Environment;

/// Lists the directories on `PATH`.
fn search_path() -> Vec<PathBuf> {
    Environment::process().search_path()
}

/// Whether `program` is on `PATH`.
pub fn is_installed(program: &str) -> bool {
    search_path().iter().any(|dir| programs::within(dir, program).is_some())
}

/// Returns the program that a shell would start for `name`.
pub fn find_program(name: &str) -> PathBuf {
    programs::startable(name, &search_path())
}
