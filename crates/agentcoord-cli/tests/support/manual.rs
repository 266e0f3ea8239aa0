//! Reads the repository's pages, and their code blocks.

use std::path::{Path, PathBuf};

pub(crate) fn repo_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .unwrap()
        .to_owned()
}

/// Reads a file, given its path from the repository root.
pub(crate) fn read_file(path: &str) -> String {
    std::fs::read_to_string(repo_root().join(path)).unwrap()
}

/// Returns a page's fenced code blocks in the given language.
pub(crate) fn code_blocks(page: &str, language: &str) -> Vec<String> {
    let text = read_file(page);
    let mut blocks = Vec::new();
    let mut lines = text.lines();

    while let Some(line) = lines.next() {
        if let Some(fence) = line.strip_prefix("```").filter(|line| !line.is_empty()) {
            let body: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            if fence == language {
                blocks.push(body.join("\n"));
            }
        }
    }
    blocks
}
