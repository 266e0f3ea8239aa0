//! The files that `init` writes.

use std::path::Path;

pub(crate) const CLAUDE_SETTINGS: &str = ".claude/settings.json";

pub(crate) const CODEX_HOOKS: &str = ".codex/hooks.json";

pub(crate) fn read_file(root: &Path, file: &str) -> String {
    std::fs::read_to_string(root.join(file)).unwrap()
}
