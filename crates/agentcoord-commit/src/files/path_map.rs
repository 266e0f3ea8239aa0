//! Translates between the names that locks and git have for a file.
//!
//! Locks name a file relative to the workspace, and git names it relative to the checkout. The two differ when the
//! checkout is a submodule.

use std::ffi::OsStr;
use std::path::Path;

use agentcoord::core::lock::LockPath;
use agentcoord_git::RepoPath;
use agentcoord_util::escape::quote_path;

use crate::error::{CommitError, Result};

/// Converts lock paths for a git that runs in the root of the workspace, leaving out `@names`.
pub fn to_repo_paths(paths: &[LockPath]) -> Vec<RepoPath> {
    paths
        .iter()
        .filter(|path| !path.as_str().starts_with('@'))
        .map(|path| RepoPath::new(path.as_str()))
        .collect()
}

/// Writes a file of the checkout at `root` as an argument for a command that runs in `cwd`, which is inside it.
pub fn to_argument(root: &Path, cwd: &Path, file: &RepoPath) -> String {
    let file = file.under(root);
    let (levels, common) = cwd
        .ancestors()
        .enumerate()
        .find(|(_, dir)| file.starts_with(dir))
        .unwrap_or((0, root));
    let below = file
        .strip_prefix(common)
        .unwrap_or(&file)
        .iter()
        .map(OsStr::as_encoded_bytes);

    let parts: Vec<&[u8]> = std::iter::repeat_n(b"..".as_slice(), levels).chain(below).collect();
    match parts.join(&b'/').as_slice() {
        // Otherwise it would be the name of a resource.
        name @ ([] | [b'@', ..]) => quote_path(&[b"./", name].concat()),
        name => quote_path(name),
    }
}

/// Translates paths between a workspace and one of its checkouts.
#[derive(Debug)]
pub struct PathMapper {
    /// The submodule's directory with a trailing `/`, or nothing if the checkout isn't a submodule.
    prefix: String,
}

impl PathMapper {
    /// Creates a mapper for a checkout, which may be a submodule of the workspace.
    pub fn new(workspace_root: &Path, checkout_root: &Path) -> Self {
        let prefix = match checkout_root.strip_prefix(workspace_root) {
            Ok(submodule) if !submodule.as_os_str().is_empty() => format!("{}/", submodule.to_string_lossy()),
            _ => String::new(),
        };
        Self { prefix }
    }

    /// Returns git's name for a path, or `None` if it's outside the checkout. A directory that contains the whole
    /// checkout becomes its root.
    pub(super) fn to_repo_path(&self, path: &LockPath) -> Option<RepoPath> {
        let path = path.as_str();
        if path.ends_with('/') && self.prefix.starts_with(path) {
            return Some(RepoPath::default());
        }

        path.strip_prefix(&self.prefix).map(RepoPath::new)
    }

    /// Returns git's name for a path that has to be inside the checkout.
    pub fn require_repo_path(&self, path: &LockPath) -> Result<RepoPath> {
        self.to_repo_path(path).ok_or_else(|| CommitError::OutsideSubmodule {
            path: path.clone(),
            submodule: self.prefix.clone(),
        })
    }

    pub(super) fn to_workspace_paths(&self, files: &[RepoPath]) -> Vec<String> {
        files.iter().map(|file| self.to_workspace_path(file)).collect()
    }

    pub(super) fn to_workspace_path(&self, file: &RepoPath) -> String {
        format!("{}{file}", self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lock_path(path: &str) -> LockPath {
        LockPath::parse(path).expect("a valid path")
    }

    #[test]
    fn paths_in_a_submodule_lose_and_regain_its_directory() {
        let mapper = PathMapper::new(Path::new("shop"), Path::new("shop/vendor/lib"));

        for (path, expected) in [
            ("vendor/lib/a.rs", Some("a.rs")),
            ("vendor/lib/src/", Some("src")),
            ("vendor/lib/", Some("")),
            ("vendor/", Some("")),
            ("vendor/library/a.rs", None),
            ("a.rs", None),
        ] {
            assert_eq!(
                mapper.to_repo_path(&lock_path(path)),
                expected.map(RepoPath::new),
                "{path}"
            );
        }
        assert_eq!(mapper.to_workspace_paths(&[RepoPath::new("a.rs")]), ["vendor/lib/a.rs"]);
    }

    #[test]
    fn paths_in_other_checkouts_stay_the_same() {
        for checkout_root in ["shop", "elsewhere"] {
            let mapper = PathMapper::new(Path::new("shop"), Path::new(checkout_root));

            assert_eq!(
                mapper.to_repo_path(&lock_path("src/a.rs")),
                Some(RepoPath::new("src/a.rs"))
            );
            assert_eq!(mapper.to_workspace_paths(&[RepoPath::new("src/a.rs")]), ["src/a.rs"]);
        }
    }

    #[test]
    fn argument_leads_to_the_file_from_any_directory() {
        for (cwd, file, argument) in [
            ("/shop/src", "src/a.rs", "a.rs"),
            ("/shop/src/deep", "docs/a b", "'../../docs/a b'"),
            ("/shop/src", "src", "./"),
            ("/shop", "-rf", "./-rf"),
            ("/shop", "@types/a", "./@types/a"),
            ("/shop", "a\n\u{202e}'", r"$'a\x0a\xe2\x80\xae\x27'"),
        ] {
            assert_eq!(
                to_argument(Path::new("/shop"), Path::new(cwd), &RepoPath::new(file)),
                argument
            );
        }
    }

    #[test]
    fn names_are_not_files() {
        assert_eq!(
            to_repo_paths(&["@check", "src/"].map(lock_path)),
            [RepoPath::new("src")]
        );
    }
}
