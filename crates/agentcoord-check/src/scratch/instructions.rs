//! Finds the ignored files with a person's instructions for coding agents, which an agent's worktree always gets.

use agentcoord_git::{Checkout, RepoPath};

use super::ignored::{IgnoredEntry, Treatment};
use super::settings::{ScratchSettings, matches};

/// Coding agents read these in any directory.
const NAMES: [&str; 6] = [
    "AGENTS.md",
    "AGENTS.override.md",
    "CLAUDE.md",
    "CLAUDE.local.md",
    "GEMINI.md",
    ".cursorrules",
];

/// These are relative to the root. The settings beside them are absent, because they'd change an agent's permissions.
const PATHS: [&str; 8] = [
    ".agents/skills",
    ".claude/CLAUDE.md",
    ".claude/rules",
    ".claude/skills",
    ".cursor/rules",
    ".gemini/GEMINI.md",
    ".github/copilot-instructions.md",
    ".github/instructions",
];

/// Returns whether a path is an instruction file, or one of the directories in which coding agents keep them.
pub(super) fn is_for_agents(path: &RepoPath) -> bool {
    matches(NAMES, path) || matches(PATHS, path) || matches([".claude", ".cursor", ".gemini"], path)
}

/// Picks the instructions out of a checkout's `ignored_paths`.
pub(super) fn list_instructions(
    checkout: &Checkout,
    ignored_paths: &[RepoPath],
    settings: &ScratchSettings,
) -> Vec<IgnoredEntry> {
    let mut paths = Vec::new();
    for ignored in ignored_paths {
        if NAMES.contains(&ignored.file_name().as_str()) || matches(PATHS, ignored) {
            paths.push(ignored.clone());
        } else {
            // Git doesn't list what's inside an ignored directory.
            let known = PATHS.into_iter().map(RepoPath::new);
            paths.extend(known.filter(|path| path.starts_with(ignored)));
        }
    }
    paths.retain(|path| path.under(&checkout.root).exists() && !matches(&settings.skip, path));

    let to_entry = |path: RepoPath| IgnoredEntry {
        source: path.under(&checkout.root),
        path,
        treatment: Treatment::Copy,
    };
    paths.into_iter().map(to_entry).collect()
}
