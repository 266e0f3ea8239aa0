//! The caller's settings for a scratch worktree.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use agentcoord_git::{CommitId, RepoPath, TreeId};
use glob::{MatchOptions, Pattern};

use crate::recipe::Setup;

/// Build caches that stay from one run to the next. Each belongs to a tool that notices when its inputs have changed.
pub(super) const DEFAULT_CACHES: [&str; 19] = [
    "target",
    ".build",
    ".ccache",
    ".dart_tool",
    ".eslintcache",
    ".gradle",
    ".mypy_cache",
    "**/.next/cache",
    ".nox",
    ".nx",
    ".parcel-cache",
    ".pytest_cache",
    ".ruff_cache",
    ".stack-work",
    ".tox",
    ".turbo",
    ".zig-cache",
    "dist-newstyle",
    "zig-cache",
];

/// The user's settings for scratch worktrees. `docs/reference/semantics/landing.md` describes the patterns.
#[derive(Clone, Debug, Default)]
pub struct ScratchSettings {
    /// Where to keep scratch worktrees, in order of preference.
    pub homes: Vec<PathBuf>,
    /// The caller's environment, in which search paths are redirected to the scratch worktree.
    pub variables: BTreeMap<OsString, OsString>,
    /// Build caches to keep between runs, besides the usual ones.
    pub cache: Vec<String>,
    /// Ignored files to copy.
    pub copy: Vec<String>,
    /// Ignored files to link.
    pub link: Vec<String>,
    /// Ignored files and submodules to leave out.
    pub skip: Vec<String>,
    /// Whether a landing gets the content of LFS files rather than pointers.
    pub has_lfs_content: bool,
}

impl ScratchSettings {
    pub(super) fn cache_patterns(&self) -> impl Iterator<Item = &str> {
        DEFAULT_CACHES.into_iter().chain(self.cache.iter().map(String::as_str))
    }
}

/// Returns whether a pattern matches a path or a directory above it.
pub(super) fn matches(patterns: impl IntoIterator<Item = impl AsRef<str>>, path: &RepoPath) -> bool {
    patterns
        .into_iter()
        .any(|pattern| matches_pattern(pattern.as_ref(), path))
}

/// As in `.gitignore`, a pattern with a slash before its end, such as `/data` or `web/*`, is compared with whole paths.
/// Any other, such as `data/` or `*.db`, is compared with names at any depth.
fn matches_pattern(pattern: &str, path: &RepoPath) -> bool {
    let is_anchored = pattern.trim_end_matches('/').contains('/');
    let pattern = pattern.trim_matches('/');

    let options = MatchOptions {
        require_literal_separator: true,
        ..MatchOptions::new()
    };
    // An invalid pattern, such as `odd[`, still matches literally.
    let glob = Pattern::new(pattern).ok();
    let is_match = |text: &str| text == pattern || glob.as_ref().is_some_and(|glob| glob.matches_with(text, options));

    let mut candidates = path.parents().chain([path.clone()]);
    if is_anchored {
        candidates.any(|candidate| is_match(&candidate.to_string()))
    } else {
        candidates.any(|candidate| is_match(&candidate.file_name()))
    }
}

/// What a scratch worktree is used for. Each purpose has its own pool, and so its own build caches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Checking what would land on top of this commit. All of a repository's checkouts share the pool.
    Landing(CommitId),
    /// Checking one agent's uncommitted changes.
    Try,
    /// Running git's hooks for a commit.
    Hooks,
    /// An agent's work, which needs the content of LFS files.
    Work,
}

/// What a scratch worktree should contain.
#[derive(Clone, Copy, Debug)]
pub struct Contents<'a> {
    /// What HEAD points to: a commit id, or the full name of a branch.
    pub head: &'a str,
    /// The files.
    pub tree: &'a TreeId,
    /// How to install dependencies. Without this, they're copied from the checkout.
    pub setup: Option<&'a Setup>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slash_anchors_a_pattern_at_the_root() {
        let is_match = |pattern, path: &str| matches([pattern], &RepoPath::new(path));

        assert!(is_match("data/", "web/data") && is_match("*.db", "web/app.db") && is_match("data", "data/big.csv"));
        assert!(is_match("/data", "data") && is_match("web/*", "web/data") && is_match("odd[", "odd["));
        assert!(!is_match("/data", "web/data") && !is_match("data", "database"));
    }
}
