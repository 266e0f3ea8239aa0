//! A terminal for `agentcoord demo`.

use super::terminal::{Repository, Terminal};

/// Returns a terminal with its temporary directory in the repository.
pub(crate) fn demo_terminal(repository: &Repository) -> Terminal {
    let scratch = repository.root().join("scratch");
    std::fs::create_dir(&scratch).unwrap();
    repository.bare().variable("TMPDIR", scratch.to_str().unwrap())
}
