//! Redirects paths that lead into a checkout, so that they lead to the same place in the scratch worktree.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Component, Path, PathBuf};

use agentcoord_git::{Checkout, checkout_roots};
use agentcoord_system::files::real;

/// The variables through which tools find code.
const SEARCH_PATHS: [&str; 4] = ["PATH", "PYTHONPATH", "NODE_PATH", "VIRTUAL_ENV"];

/// Translates paths from any of a repository's checkouts to one scratch worktree.
#[derive(Debug)]
pub(super) struct Relocator {
    /// The roots of all the repository's checkouts, longest first, because one can be inside another.
    roots: Vec<PathBuf>,
    pub(super) scratch: PathBuf,
}

impl Relocator {
    pub(super) fn new(checkout: &Checkout, scratch: &Path) -> Self {
        let mut roots = checkout_roots(&checkout.common_dir);
        if !roots.contains(&checkout.root) {
            roots.push(checkout.root.clone());
        }
        roots.sort_by_key(|root| std::cmp::Reverse(root.as_os_str().len()));
        Self {
            roots,
            scratch: scratch.to_owned(),
        }
    }

    pub(super) fn roots(&self) -> &[PathBuf] {
        &self.roots
    }

    /// Splits an absolute path into the checkout it leads into, directly or through links, and the rest.
    pub(super) fn split(&self, path: &Path) -> Option<(&Path, PathBuf)> {
        if !path.is_absolute() || path.starts_with(&self.scratch) {
            return None;
        }

        // Following links takes system calls, so try the path as it's written first.
        let (root, rest) = match self.strip_root(&normalize(path)) {
            Some(parts) => parts,
            None => self.strip_root(&real(path).ok()?)?,
        };

        // The scratch worktree has no counterpart of what's in a git directory.
        if rest.starts_with(".git") {
            return None;
        }
        Some((root, rest))
    }

    fn strip_root(&self, path: &Path) -> Option<(&Path, PathBuf)> {
        self.roots.iter().find_map(|root| {
            let rest = path.strip_prefix(root).ok()?;
            Some((root.as_path(), rest.to_owned()))
        })
    }

    /// Returns the counterpart of a path in the scratch worktree, if it leads into a checkout.
    pub(super) fn relocate_path(&self, path: &Path) -> Option<PathBuf> {
        self.split(path)
            .map(|(_, rest)| self.scratch.components().chain(rest.components()).collect())
    }

    /// Returns a text with every checkout's root replaced, if it mentions any.
    pub(super) fn relocate_text(&self, text: &[u8]) -> Option<Vec<u8>> {
        // All roots are absolute paths, so looking for their first byte rules out most positions quickly.
        let first_byte = *self.roots.first()?.as_os_str().as_encoded_bytes().first()?;

        let mut relocated = Vec::new();
        let mut copied_up_to = 0;
        for at in (0..text.len()).filter(|at| text[*at] == first_byte) {
            if at >= copied_up_to
                && let Some(root) = self.find_root_at(text, at)
            {
                relocated.extend(&text[copied_up_to..at]);
                relocated.extend(self.scratch.as_os_str().as_encoded_bytes());
                copied_up_to = at + root.len();
            }
        }
        let has_replaced_any = copied_up_to > 0;
        if !has_replaced_any {
            return None;
        }

        relocated.extend(&text[copied_up_to..]);
        Some(relocated)
    }

    /// Returns the root that a text has at this position, unless it's part of another name or leads to a git directory.
    fn find_root_at(&self, text: &[u8], at: usize) -> Option<&[u8]> {
        let (before, from_here) = text.split_at(at);
        if before.last().is_some_and(is_part_of_name) {
            return None;
        }

        for root in &self.roots {
            let root = root.as_os_str().as_encoded_bytes();
            if let Some(after) = from_here.strip_prefix(root)
                && !after.first().is_some_and(is_part_of_name)
                && !after.starts_with(b"/.git/")
            {
                return Some(root);
            }
        }
        None
    }

    /// Returns the entries of each search path, with those in a checkout replaced.
    pub(super) fn relocate_search_paths(&self, variables: &BTreeMap<OsString, OsString>) -> [(&str, Vec<PathBuf>); 4] {
        SEARCH_PATHS.map(|name| {
            let entries = search_path(variables, name).into_iter();
            (
                name,
                entries.map(|dir| self.relocate_path(&dir).unwrap_or(dir)).collect(),
            )
        })
    }

    /// Lists the checkouts that search paths lead into.
    pub(super) fn checkouts_in_variables(&self, variables: &BTreeMap<OsString, OsString>) -> Vec<PathBuf> {
        let names = SEARCH_PATHS.into_iter().chain(["UV_PROJECT_ENVIRONMENT"]);
        let entries = names.flat_map(|name| search_path(variables, name));
        entries.filter_map(|dir| Some(self.split(&dir)?.0.to_owned())).collect()
    }
}

fn is_part_of_name(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-_.".contains(byte) || !byte.is_ascii()
}

/// Splits a variable such as `PATH` into its entries.
pub(super) fn search_path(variables: &BTreeMap<OsString, OsString>, name: &str) -> Vec<PathBuf> {
    // Windows calls it `Path`.
    let any_case = || {
        variables
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(_, value)| value)
    };
    match variables.get(OsStr::new(name)).or_else(any_case) {
        Some(value) => std::env::split_paths(value).collect(),
        None => Vec::new(),
    }
}

/// Resolves `.` and `..` without looking at the disk.
pub(super) fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            normal.pop();
        } else {
            normal.push(component);
        }
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_roots_are_replaced_and_the_innermost_wins() {
        let roots = ["/src/app/.trees/b", "/src/app"].map(PathBuf::from).to_vec();
        let relocator = Relocator {
            roots,
            scratch: "/scratch".into(),
        };
        let relocate = |text: &str| {
            relocator
                .relocate_text(text.as_bytes())
                .and_then(|new| String::from_utf8(new).ok())
        };

        assert_eq!(
            relocate("#!/src/app/.venv/python\n").as_deref(),
            Some("#!/scratch/.venv/python\n")
        );
        assert_eq!(
            relocate("'/src/app/.trees/b/x':/src/app").as_deref(),
            Some("'/scratch/x':/scratch")
        );
        assert_eq!(relocate("/src/app2 /usr/src/app /src/app/.git/x"), None);
    }
}
