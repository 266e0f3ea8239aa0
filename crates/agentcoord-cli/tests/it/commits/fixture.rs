//! The repository that these tests commit in.

use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::support::terminal::{Repository, Terminal};

/// Returns a repository with two files, and a terminal in which git hooks find `agentcoord`.
pub(super) fn repository() -> (Repository, Terminal) {
    let repository = Repository::init();
    repository.write("a.rs", "");
    repository.write("b.rs", "");
    repository.commit("start");

    let terminal = repository.terminal().with_binary_on_path();
    (repository, terminal)
}

/// Writes an executable git hook.
pub(super) fn hook(dir: &Path, name: &str, text: &str) {
    std::fs::create_dir_all(dir).unwrap();
    std::fs::write(dir.join(name), format!("#!/bin/sh\n{text}\n")).unwrap();
    std::fs::set_permissions(dir.join(name), std::fs::Permissions::from_mode(0o755)).unwrap();
}

/// Adds a line to a file, creating the file and its directory if necessary.
pub(super) fn append(file: &Path, line: &str) {
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    let mut file = std::fs::File::options().append(true).create(true).open(file).unwrap();
    writeln!(file, "{line}").unwrap();
}
