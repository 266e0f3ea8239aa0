//! Recognizes different spellings of one file: in another Unicode normalization form, or in another letter case if the
//! file system ignores case.
//!
//! The backends compare paths byte for byte, and a file that doesn't exist yet has no spelling on disk to go by. So a
//! request adopts the spelling of the locks that it overlaps. Stored locks keep the names that people typed, and those
//! of earlier releases still count.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use agentcoord_core::lock::LockPath;
use unicode_normalization::UnicodeNormalization;

/// How many names are tried to see whether a directory ignores case.
const SAMPLE_SIZE: usize = 8;

/// How the file system of a checkout compares names.
#[derive(Clone, Debug)]
pub struct Spelling {
    root: PathBuf,
    ignores_case: bool,
}

impl Spelling {
    /// Inspects the file system at `root`, without writing to it.
    #[must_use]
    pub fn of(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            ignores_case: ignores_case(root),
        }
    }

    /// Returns whether a file could be locked under another spelling of this path.
    #[must_use]
    pub fn is_ambiguous(&self, path: &LockPath) -> bool {
        !path.as_str().starts_with('@') && (self.ignores_case || !path.as_str().is_ascii())
    }

    /// Returns whether two paths name the same file.
    #[must_use]
    pub fn is_same(&self, one: &str, other: &str) -> bool {
        if one == other {
            return true;
        }

        // A name such as `@deploy` isn't a file, so it has only one spelling.
        if one.starts_with('@') || !self.is_equivalent(one, other) {
            return false;
        }

        // Some file systems can store both spellings side by side.
        let is_stored = |path: &str| self.on_disk(path).is_some_and(|stored| stored == path);
        let are_separate_files = is_stored(one) && is_stored(other);
        !are_separate_files
    }

    /// Like [`LockPath::overlaps`], however the paths are spelled.
    #[must_use]
    pub fn overlaps(&self, one: &LockPath, other: &LockPath) -> bool {
        self.respell(one, other).is_some()
    }

    /// Spells each path like the `known` paths that it overlaps, and leaves the others alone. If those disagree, the
    /// result has each of their spellings.
    #[must_use]
    pub fn adopt(&self, paths: &[LockPath], known: &[LockPath]) -> Vec<LockPath> {
        let mut adopted = Vec::new();
        for path in paths {
            let mut spellings: BTreeSet<_> = known.iter().filter_map(|like| self.respell(path, like)).collect();
            if spellings.is_empty() {
                spellings.insert(path.clone());
            }

            spellings.retain(|spelling| !adopted.contains(spelling));
            adopted.extend(spellings);
        }
        adopted
    }

    /// Returns a path as its directories list it, or `None` if it doesn't exist. A trailing `/` is dropped.
    #[must_use]
    pub fn on_disk(&self, path: &str) -> Option<String> {
        let mut dir = self.root.clone();
        let mut stored = Vec::new();

        for name in path.split_terminator('/') {
            let candidates = list_names(&dir).filter(|listed| self.is_equivalent(listed, name));
            // Prefer an exact match, since `true` sorts after `false`.
            let closest = candidates.max_by_key(|listed| listed == name)?;
            dir.push(&closest);
            stored.push(closest);
        }
        Some(stored.join("/"))
    }

    /// Respells the leading components that `path` shares with `like`. For example, `new/a.rs` becomes `New/a.rs` if
    /// `like` is `New/` and case is ignored. Returns `None` if the paths don't overlap.
    fn respell(&self, path: &LockPath, like: &LockPath) -> Option<LockPath> {
        let depth = |path: &LockPath| path.as_str().split_terminator('/').count();
        let shared_depth = depth(path).min(depth(like));
        let (ours, rest) = split_at_depth(path, shared_depth);
        let (theirs, _) = split_at_depth(like, shared_depth);

        if !self.is_same(ours, theirs) {
            return None;
        }
        // A spelling that isn't a valid path can't be locked.
        let respelled = LockPath::parse(&format!("{theirs}{rest}")).ok()?;
        respelled.overlaps(like).then_some(respelled)
    }

    /// Compares two names by the file system's rules. ASCII names are by far the most common, and need no normalizing.
    fn is_equivalent(&self, one: &str, other: &str) -> bool {
        let is_ascii = one.is_ascii() && other.is_ascii();

        if self.ignores_case && is_ascii {
            one.eq_ignore_ascii_case(other)
        } else if self.ignores_case {
            fold_case(one).eq(fold_case(other))
        } else if is_ascii {
            one == other
        } else {
            one.nfd().eq(other.nfd())
        }
    }
}

/// Going through upper case also unites the letters that have two lower-case forms, such as `σ` and `ς`.
fn fold_case(text: &str) -> impl Iterator<Item = char> {
    text.nfd().flat_map(char::to_uppercase).flat_map(char::to_lowercase)
}

/// Splits a path after `depth` components. The separator goes with the rest, so `a/b/c` at depth 2 is `a/b` and `/c`.
fn split_at_depth(path: &LockPath, depth: usize) -> (&str, &str) {
    let text = path.as_str();
    let separator = text.match_indices('/').nth(depth.saturating_sub(1));
    text.split_at(separator.map_or(text.len(), |(at, _)| at))
}

/// Returns whether the names in `dir` can be found in another letter case.
fn ignores_case(dir: &Path) -> bool {
    let exists = |name: &str| dir.join(name).symlink_metadata().is_ok();

    // This saves the hooks from reading the directory. Git never checks out a file called `.GIT`.
    if exists(".git") {
        return exists(".GIT");
    }

    let names: BTreeSet<String> = list_names(dir).take(SAMPLE_SIZE).collect();
    if names.is_empty() {
        // An empty directory most likely behaves like its parent.
        return dir.parent().is_some_and(ignores_case);
    }

    // Try the names in a case that the sample doesn't have. Names without letters have no such variants, and prove
    // nothing.
    let mut variants = names
        .iter()
        .flat_map(|name| [name.to_ascii_uppercase(), name.to_ascii_lowercase()])
        .filter(|variant| !names.contains(variant))
        .peekable();
    variants.peek().is_some() && variants.all(|variant| exists(&variant))
}

/// Lists the names that a lock can have. A directory that can't be read has none.
fn list_names(dir: &Path) -> impl Iterator<Item = String> + use<> {
    let entries = dir.read_dir().into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMPOSED: &str = "\u{fc}ber.md";
    const DECOMPOSED: &str = "u\u{308}ber.md";

    fn adopt(root: &Path, ignores_case: bool, path: &str, known: &[&str]) -> String {
        let parse = |path: &&str| LockPath::parse(path).expect("a valid path");
        let root = root.to_owned();

        let known: Vec<LockPath> = known.iter().map(parse).collect();
        let adopted = Spelling { root, ignores_case }.adopt(&[parse(&path)], &known);
        adopted.iter().map(LockPath::as_str).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn paths_adopt_the_case_of_the_locks_they_overlap_only_where_case_is_ignored() {
        let dir = tempfile::tempdir().expect("a directory");
        let cases: [(&str, &[&str], &str); 9] = [
            ("readme.md", &["README.md"], "README.md"),
            ("new/a.rs", &["New/"], "New/a.rs"),
            ("new/", &["New/a.rs"], "New/"),
            ("new", &["New/"], "New"),
            ("new/", &["NEW/a.rs", "New/b.rs"], "NEW/ New/"),
            ("new/b.rs", &["New/a.rs", "Newer/"], "new/b.rs"),
            ("\u{dc}BER.md", &[DECOMPOSED], DECOMPOSED),
            ("ΟΔΟΣ", &["οδος"], "οδος"),
            ("@deploy", &["@Deploy"], "@deploy"),
        ];

        for (path, known, expected) in cases {
            assert_eq!(adopt(dir.path(), true, path, known), expected);
            assert_eq!(adopt(dir.path(), false, path, known), path);
        }
    }

    #[test]
    fn lock_keeps_its_spelling_when_the_file_is_created_with_another() {
        let dir = tempfile::tempdir().expect("a directory");
        for name in ["README.md", DECOMPOSED] {
            std::fs::write(dir.path().join(name), "").expect("a writable directory");
        }

        assert_eq!(adopt(dir.path(), true, "README.md", &["Readme.md"]), "Readme.md");
        assert_eq!(adopt(dir.path(), false, DECOMPOSED, &[COMPOSED]), COMPOSED);
    }

    #[test]
    fn two_spellings_are_one_lock_only_if_they_are_one_file() {
        for (one, other) in [("a.rs", "A.rs"), (COMPOSED, DECOMPOSED)] {
            let dir = tempfile::tempdir().expect("a directory");
            for name in [one, other] {
                std::fs::write(dir.path().join(name), "").expect("a writable directory");
            }

            let is_one_file = list_names(dir.path()).count() == 1;
            assert_eq!(adopt(dir.path(), true, other, &[one]) == one, is_one_file);
        }
    }

    #[test]
    fn case_sensitivity_is_detected_in_any_directory() {
        let dir = tempfile::tempdir().expect("a directory");
        for name in ["empty", "plain/src", "repository/.git"] {
            std::fs::create_dir_all(dir.path().join(name)).expect("a writable directory");
        }

        let expected = dir.path().join("EMPTY").exists();
        for name in ["empty", "plain", "repository"] {
            assert_eq!(ignores_case(&dir.path().join(name)), expected, "{name}");
        }
    }
}
