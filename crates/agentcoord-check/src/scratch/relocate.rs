//! Redirects paths that lead into a checkout, so that they lead to the same place in the scratch worktree.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Component, Path, PathBuf};

use agentcoord_git::{Checkout, checkout_roots};
use agentcoord_system::files::real;

/// The variables through which tools find code.
const SEARCH_PATHS: [&str; 4] = ["PATH", "PYTHONPATH", "NODE_PATH", "VIRTUAL_ENV"];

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

        let split = |path: PathBuf| {
            self.roots
                .iter()
                .find_map(|root| Some((root.as_path(), path.strip_prefix(root).ok()?.to_owned())))
        };
        let (root, rest) = split(normalize(path)).or_else(|| split(real(path).ok()?))?;
        (!rest.starts_with(".git")).then_some((root, rest))
    }

    /// Returns the counterpart of a path in the scratch worktree, if it leads into a checkout.
    pub(super) fn relocate_path(&self, path: &Path) -> Option<PathBuf> {
        self.split(path)
            .map(|(_, rest)| self.scratch.components().chain(rest.components()).collect())
    }

    /// Returns a text with every checkout's root replaced, if it mentions any.
    pub(super) fn relocate_text(&self, text: &[u8]) -> Option<Vec<u8>> {
        let continues_path = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.".contains(byte) || !byte.is_ascii();
        let root_at = |at: usize| {
            self.roots
                .iter()
                .map(|root| root.as_os_str().as_encoded_bytes())
                .find(|root| {
                    let Some(rest) = text[at..].strip_prefix(*root) else {
                        return false;
                    };
                    let is_whole =
                        !rest.first().is_some_and(continues_path) && !text[..at].last().is_some_and(continues_path);
                    is_whole && !rest.starts_with(b"/.git/")
                })
        };
        let first_byte = *self.roots.first()?.as_os_str().as_encoded_bytes().first()?;

        let mut relocated = Vec::new();
        let mut copied_up_to = 0;
        for at in (0..text.len()).filter(|at| text[*at] == first_byte) {
            if at >= copied_up_to
                && let Some(root) = root_at(at)
            {
                relocated.extend(&text[copied_up_to..at]);
                relocated.extend(self.scratch.as_os_str().as_encoded_bytes());
                copied_up_to = at + root.len();
            }
        }
        (copied_up_to > 0).then(|| [&relocated, &text[copied_up_to..]].concat())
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

/// Splits a variable such as `PATH` into its entries.
pub(super) fn search_path(variables: &BTreeMap<OsString, OsString>, name: &str) -> Vec<PathBuf> {
    // Windows calls it `Path`.
    let any_case = || {
        variables
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(_, value)| value)
    };
    let value = variables.get(OsStr::new(name)).or_else(any_case);
    value
        .map(|value| std::env::split_paths(value).collect())
        .unwrap_or_default()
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
