//! A repository for `doctor` to examine, and the lines of its report.

use std::path::Path;

use super::terminal::{Repository, Said, Terminal};

/// Returns a repository in which Claude Code and Codex are in use, and a terminal with `agentcoord` on its `PATH`.
pub(crate) fn set_up() -> (Repository, Terminal) {
    let repository = Repository::new();
    for folder in [".claude", ".codex"] {
        std::fs::create_dir(repository.root().join(folder)).unwrap();
    }

    let terminal = with_path(
        &repository.bare(),
        Path::new(env!("CARGO_BIN_EXE_agentcoord")).parent().unwrap(),
    );
    (repository, terminal)
}

pub(crate) fn with_path(terminal: &Terminal, dir: &Path) -> Terminal {
    // Keep the coding agents that are installed on this machine from being detected.
    terminal
        .clone()
        .variable("PATH", &format!("{}:/usr/bin:/bin", dir.display()))
}

/// Returns the line of `doctor`'s report that covers `subject`.
pub(crate) fn report_line<'a>(output: &'a Said, subject: &str) -> &'a str {
    let is_about = |line: &&str| {
        line.split_once("  ")
            .is_some_and(|(_, rest)| rest.trim_start().starts_with(subject))
    };
    output
        .stdout
        .lines()
        .find(is_about)
        .unwrap_or_else(|| panic!("{subject}: {}", output.stdout))
}
