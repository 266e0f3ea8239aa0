//! Redirects paths that lead into a checkout, so that they lead to the same place in the scratch worktree.
//!
//! For example, a script that starts with `#!/src/app/.venv/bin/python` has to start with
//! `#!/scratch/.venv/bin/python` once it's copied. Paths that lead to a checkout's `.git` are left alone, because the
//! scratch worktree has no copy of that directory.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::ops::Range;
use std::path::{Path, PathBuf};

use agentcoord_git::{Checkout, checkout_roots};
use agentcoord_system::files::{normalize, real};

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

    /// Splits an absolute path into the root of the checkout that it leads into, directly or through links, and the
    /// rest. Returns `None` if the path isn't one to relocate.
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
        let (_, rest) = self.split(path)?;
        // If `rest` is empty, `join` would add a trailing slash.
        Some(self.scratch.components().chain(rest.components()).collect())
    }

    /// Returns a text with every checkout's root replaced, or `None` if there's nothing to replace.
    pub(super) fn relocate_text(&self, text: &[u8]) -> Option<Vec<u8>> {
        let mut relocated = Vec::new();
        let mut position = 0;

        while let Some(root) = self.find_next_root(text, position) {
            relocated.extend_from_slice(&text[position..root.start]);
            relocated.extend_from_slice(as_bytes(&self.scratch));
            position = root.end;
        }
        if relocated.is_empty() {
            return None;
        }

        relocated.extend_from_slice(&text[position..]);
        Some(relocated)
    }

    /// Finds the first root to replace in a text, at or after the position `from`.
    fn find_next_root(&self, text: &[u8], from: usize) -> Option<Range<usize>> {
        // All roots are absolute paths, so looking for their first byte rules out most positions quickly.
        let first_byte = *as_bytes(self.roots.first()?).first()?;

        for start in from..text.len() {
            if text[start] == first_byte
                && let Some(root) = self.match_root_at(text, start)
            {
                return Some(root);
            }
        }
        None
    }

    /// Returns the range of the root that begins at `start`, if there is one and it should be replaced.
    fn match_root_at(&self, text: &[u8], start: usize) -> Option<Range<usize>> {
        // A root only counts at the beginning of a path: `/usr/src/app` isn't in `/src/app`. A compiler's
        // flag can come right before that, as in `-I/src/app`.
        let (before, path) = text.split_at(start);
        let before = match before {
            [before @ .., b'-', b'I' | b'L'] => before,
            _ => before,
        };
        if before.last().is_some_and(is_part_of_name) {
            return None;
        }

        let mut roots = self.roots.iter().map(|root| as_bytes(root));
        let root = roots.find(|root| starts_with_path(path, root))?;
        let end = start + root.len();

        if starts_with_path(&text[end..], b"/.git") {
            return None;
        }
        Some(start..end)
    }

    /// Returns the entries of each search path, with those in a checkout replaced.
    pub(super) fn relocate_search_paths(&self, variables: &BTreeMap<OsString, OsString>) -> [(&str, Vec<PathBuf>); 4] {
        SEARCH_PATHS.map(|name| {
            let relocate = |dir: PathBuf| self.relocate_path(&dir).unwrap_or(dir);
            let entries = search_path(variables, name).into_iter().map(relocate).collect();
            (name, entries)
        })
    }

    /// Lists the checkouts that search paths lead into.
    pub(super) fn checkouts_in_variables(&self, variables: &BTreeMap<OsString, OsString>) -> Vec<PathBuf> {
        let names = SEARCH_PATHS.into_iter().chain(["UV_PROJECT_ENVIRONMENT"]);
        let entries = names.flat_map(|name| search_path(variables, name));
        let parts = entries.filter_map(|dir| self.split(&dir));
        parts.map(|(root, _)| root.to_owned()).collect()
    }
}

fn as_bytes(path: &Path) -> &[u8] {
    path.as_os_str().as_encoded_bytes()
}

/// Returns whether a text starts with `path`, rather than with a longer name: `/src/app/x` and `/src/app:/bin` start
/// with `/src/app`, but `/src/app2` doesn't.
fn starts_with_path(text: &[u8], path: &[u8]) -> bool {
    match text.strip_prefix(path) {
        Some([next, ..]) => !is_part_of_name(next),
        Some([]) => true,
        None => false,
    }
}

/// Returns whether a byte is usual in a file name. In a text, any other byte is taken to end the name.
fn is_part_of_name(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-_.".contains(byte) || !byte.is_ascii()
}

/// Splits a variable such as `PATH` into its entries.
pub(super) fn search_path(variables: &BTreeMap<OsString, OsString>, name: &str) -> Vec<PathBuf> {
    // Names ignore case on Windows, where `PATH` is usually spelled `Path`.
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
        assert_eq!(relocate("'/src/app/.git' /src/app/.trees/b/.git/x /src/app/.git"), None);
        assert_eq!(
            relocate("cc -I/src/app/h /a-I/src/app").as_deref(),
            Some("cc -I/scratch/h /a-I/src/app")
        );
        assert_eq!(relocate("/src/app/.github").as_deref(), Some("/scratch/.github"));
    }
}
