//! The canonical form of lock paths: files, subtrees and names.

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::limits;

/// What a lock protects: either a `/`-separated path relative to the worktree root, or an `@name`.
///
/// Paths are normalized, so `./a`, `x/../a` and `a` are equal. The client library resolves symbolic links before it
/// creates a `LockPath`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LockPath(String);

impl LockPath {
    /// Validates and normalizes a path.
    ///
    /// A trailing `/` denotes a subtree, so `src/` covers `src` and everything under it.
    ///
    /// # Errors
    /// Returns `Invalid` if the path is empty, is absolute, escapes the root, is the root itself, contains control
    /// characters, or exceeds 4,096 bytes or 64 components.
    pub fn parse(text: &str) -> Result<Self> {
        let refuse = |allowed: &str| Err(Error::invalid("path", text, allowed));
        if text.is_empty() {
            return refuse("a path relative to the worktree root, or @name");
        }
        if text.len() > limits::PATH_BYTES {
            return refuse("at most 4096 bytes");
        }
        if text.chars().any(char::is_control) {
            return refuse("a path without control characters");
        }

        if let Some(name) = text.strip_prefix('@') {
            if name.is_empty() || name.starts_with('/') || name.contains("//") || name.ends_with('/') {
                return refuse("an @name, such as @git/index");
            }
            return Ok(Self(text.to_owned()));
        }

        if text.starts_with('/') {
            return refuse("a path relative to the worktree root");
        }
        let mut parts: Vec<&str> = Vec::new();
        for part in text.split('/') {
            match part {
                "" | "." => {}
                ".." => {
                    if parts.pop().is_none() {
                        return refuse("a path inside the worktree root");
                    }
                }
                part => parts.push(part),
            }
        }

        if parts.is_empty() {
            return refuse("a file or directory under the worktree root");
        }
        if parts.len() > limits::PATH_DEPTH {
            return refuse("at most 64 path components");
        }

        // Like `a/`, the paths `a/.` and `a/b/..` can only be directories.
        let is_subtree = matches!(text.rsplit('/').next(), Some("" | "." | ".."));
        Ok(Self(parts.join("/") + if is_subtree { "/" } else { "" }))
    }

    /// Returns whether the path covers a directory and everything under it.
    #[must_use]
    pub fn is_subtree(&self) -> bool {
        self.0.ends_with('/')
    }

    /// Returns the canonical form. Equal strings refer to the same lock.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether locks on the two paths would conflict, because they're equal or one contains the other.
    #[must_use]
    #[doc(hidden)]
    pub fn overlaps(&self, other: &Self) -> bool {
        self.covering().contains(other) || other.covering().contains(self)
    }

    /// Returns the paths whose locks would cover this one: the subtrees that contain it, outermost first, and the path
    /// itself.
    #[must_use]
    #[doc(hidden)]
    pub fn covering(&self) -> Vec<Self> {
        if self.0.starts_with('@') {
            return vec![self.clone()];
        }

        let file = self.0.trim_end_matches('/');
        let mut covering: Vec<Self> = file
            .match_indices('/')
            .map(|(at, _)| Self(file[..=at].to_owned()))
            .collect();
        if !self.is_subtree() {
            covering.push(self.clone());
        }

        // A subtree includes the directory itself, so `a/` covers `a`.
        covering.push(Self(format!("{file}/")));
        covering
    }
}

impl std::fmt::Display for LockPath {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_paths_are_normalized() {
        for text in ["a", "./a", "x/../a", ".//a"] {
            assert_eq!(LockPath::parse(text).expect(text).as_str(), "a");
        }
    }

    #[test]
    fn trailing_slash_denotes_a_subtree() {
        for text in ["a/", "./a//", "a/b/..", "a/."] {
            assert_eq!(LockPath::parse(text).expect(text).as_str(), "a/");
        }
    }

    #[test]
    fn paths_that_cannot_be_locked_are_refused() {
        let long = "x".repeat(4_097);
        let deep = "x/".repeat(65);

        for text in [
            "",
            ".",
            "./",
            "..",
            "a/..",
            deep.as_str(),
            "a/../..",
            "/etc/passwd",
            "a\0b",
            "a\nb",
            "@",
            long.as_str(),
        ] {
            assert!(
                matches!(LockPath::parse(text), Err(Error::Invalid { field: "path", .. })),
                "{text:?}"
            );
        }
    }

    #[test]
    fn subtrees_cover_their_contents() {
        let covering = |text: &str| -> Vec<String> {
            let path = LockPath::parse(text).expect(text);
            path.covering().iter().map(ToString::to_string).collect()
        };
        assert_eq!(covering("a"), ["a", "a/"]);
        assert_eq!(covering("a/b/c"), ["a/", "a/b/", "a/b/c", "a/b/c/"]);
        assert_eq!(covering("a/b/"), ["a/", "a/b/"]);
        assert_eq!(covering("@git/index"), ["@git/index"]);
    }

    #[test]
    fn paths_overlap_with_the_subtrees_above_them() {
        let path = |text: &str| LockPath::parse(text).expect(text);
        for (one, other, expected) in [
            ("a/b", "a/", true),
            ("a", "a/", true),
            ("a/", "a/b/c/", true),
            ("a/b", "a/c", false),
            ("ab", "a/", false),
        ] {
            assert_eq!(
                (path(one).overlaps(&path(other)), path(other).overlaps(&path(one))),
                (expected, expected)
            );
        }
    }

    #[test]
    fn names_are_not_normalized() {
        assert_eq!(LockPath::parse("@git/index").expect("a name").as_str(), "@git/index");
    }
}
