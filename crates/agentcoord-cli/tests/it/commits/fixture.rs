//! The repository that these tests commit in.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::terminal::{Repository, Terminal};

/// Returns a repository of git with two files, and a terminal in which git's hooks find `agentcoord`.
pub(super) fn repository() -> (Repository, Terminal) {
    let repository = Repository::new();
    let bin = Path::new(env!("CARGO_BIN_EXE_agentcoord")).parent().unwrap();
    let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
    let mut terminal = repository.terminal().variable("PATH", &path);
    for role in ["AUTHOR", "COMMITTER"] {
        terminal = terminal.variable(&format!("GIT_{role}_NAME"), "t");
        terminal = terminal.variable(&format!("GIT_{role}_EMAIL"), "t@example.invalid");
    }
    // `commit` runs git with the user's configuration only.
    std::fs::write(
        repository.root().with_file_name("home").join(".gitconfig"),
        "[user]\nname = t\nemail = t@t\n",
    )
    .unwrap();
    git(&terminal, &["init", "--quiet", "--initial-branch", "main"]);
    for file in ["a.rs", "b.rs"] {
        std::fs::write(repository.root().join(file), "").unwrap();
    }
    git(&terminal, &["add", "."]);
    git(&terminal, &["commit", "--quiet", "--message", "start"]);
    (repository, terminal)
}

pub(super) fn git(terminal: &Terminal, words: &[&str]) -> String {
    let output = terminal.program("git").args(words).output().unwrap();
    assert!(
        output.status.success(),
        "git {words:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// Writes an executable hook of git.
pub(super) fn hook(dir: &Path, name: &str, text: &str) {
    std::fs::create_dir_all(dir).unwrap();
    std::fs::write(dir.join(name), format!("#!/bin/sh\n{text}\n")).unwrap();
    std::fs::set_permissions(dir.join(name), std::fs::Permissions::from_mode(0o755)).unwrap();
}

/// Adds a line to a file.
pub(super) fn write(file: impl AsRef<Path>, line: &str) {
    let text = std::fs::read_to_string(&file).unwrap_or_default();
    std::fs::write(file, format!("{text}{line}\n")).unwrap();
}
