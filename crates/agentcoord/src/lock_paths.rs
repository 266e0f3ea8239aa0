//! Turns a caller's paths and patterns into canonical lock paths.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, is_separator};

use agentcoord_core::limits::PATHS;
use agentcoord_core::lock::LockPath;
use agentcoord_core::{Error, Result};
use agentcoord_system::files::real;
use glob::{MatchOptions, Pattern};
use walkdir::WalkDir;

use crate::checkout::named_by;
use crate::real_path::resolve;

/// The name of the lock on git's staging area.
const INDEX: &str = "@git/index";

/// Converts a path to its canonical lock path. `named` is resolved against `cwd` and must be inside `root`. Symlinks
/// are followed, so that every name for a file maps to the same lock.
///
/// The file doesn't have to exist yet. A directory covers everything in it. A symlink that points outside the root
/// isn't followed. `@names` are used as is, except that each worktree has its own `@git/index`.
///
/// # Errors
/// `Invalid` if the path is outside the root, or if [`LockPath::parse`] rejects it.
pub fn lock_path(root: &Path, cwd: &Path, named: &str) -> Result<LockPath> {
    if named == INDEX
        && let Some(worktree) = linked_worktree(root)
    {
        return LockPath::parse(&format!("@git/worktrees/{worktree}/index"));
    }
    if named.starts_with('@') || named.is_empty() || named.contains('\0') {
        return LockPath::parse(named);
    }
    let outside = || Error::invalid("path", named, format!("a path inside {}", root.display()));
    let found = resolve(&cwd.join(named), root).ok_or_else(outside)?;
    let relative = found.strip_prefix(root).map_err(|_| outside())?;
    let parts: Option<Vec<&str>> = relative.iter().map(OsStr::to_str).collect();
    let text = parts
        .ok_or_else(|| Error::invalid("path", named, "a UTF-8 path"))?
        .join("/");
    let is_subtree = matches!(named.rsplit(is_separator).next(), Some("" | "." | "..")) || is_directory(&found);
    LockPath::parse(&if is_subtree { format!("{text}/") } else { text })
}

/// Returns the name of a linked worktree, or `None` for the main worktree or outside a repository.
fn linked_worktree(root: &Path) -> Option<String> {
    let private = named_by(&root.join(".git"))?;
    let is_worktree = private.parent()?.file_name()? == "worktrees";
    is_worktree.then(|| private.file_name().map(|name| name.to_string_lossy().into_owned()))?
}

/// Returns whether a path is a directory, without following symlinks.
fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|found| found.is_dir())
}

/// Converts paths to canonical lock paths, sorted and deduplicated. The wildcards `*`, `?` and `**` expand to existing
/// files.
///
/// `**` matches any number of directories. Brackets and braces have no special meaning, and a pattern is taken
/// literally if a file has exactly that name. A pattern that ends in `/` matches directories, including everything in
/// them, while any other pattern matches files. Dotfiles only match if the pattern includes the dot. Symlinks to
/// directories aren't followed.
///
/// # Errors
/// The same as [`lock_path`], plus `Invalid` if a pattern matches nothing, or more paths than one request allows.
pub fn lock_paths<S: AsRef<str>>(root: &Path, cwd: &Path, named: &[S]) -> Result<Vec<LockPath>> {
    let mut paths = BTreeSet::new();
    for word in named.iter().map(AsRef::as_ref) {
        // Extended-length paths on Windows start with `\\?\`, which isn't a wildcard.
        let has_sign = word.trim_start_matches(r"\\?\").contains(['*', '?']);
        let is_pattern = has_sign && !word.starts_with('@') && !word.contains('\0');
        if is_pattern && cwd.join(word).symlink_metadata().is_err() {
            paths.extend(matches(root, cwd, word)?);
        } else {
            paths.insert(lock_path(root, cwd, word)?);
        }
    }
    Ok(paths.into_iter().collect())
}

fn matches(root: &Path, cwd: &Path, word: &str) -> Result<BTreeSet<LockPath>> {
    let refuse = |allowed: String| Error::invalid("path", word, allowed);
    let subtrees = word.ends_with(is_separator);
    let parts: Vec<&str> = word
        .split(is_separator)
        .filter(|part| !matches!(*part, "" | "."))
        .collect();
    let (fixed, rest) = parts.split_at(
        parts
            .iter()
            .position(|part| part.contains(['*', '?']))
            .unwrap_or(parts.len()),
    );
    if rest.contains(&"..") {
        return Err(refuse("a pattern with no `..` after the first `*` or `?`".to_owned()));
    }
    let from = if word.starts_with(is_separator) {
        Path::new("/")
    } else {
        cwd
    };
    let base = from.join(fixed.join("/"));
    let base = real(&base).map_err(|e| refuse(format!("a pattern in an existing directory ({e})")))?;
    if !base.starts_with(root) {
        return Err(refuse(format!("a path inside {}", root.display())));
    }
    // Brackets and braces are common in file names, such as `[id].tsx`.
    let literal = |c: char| {
        if matches!(c, '*' | '?') {
            c.to_string()
        } else {
            Pattern::escape(&c.to_string())
        }
    };
    let pattern = Pattern::new(&rest.join("/").chars().map(literal).collect::<String>()).map_err(|e| {
        refuse(format!(
            "`*` or `?` within a name, or `**` for whole directories ({})",
            e.msg
        ))
    })?;
    let options = MatchOptions {
        case_sensitive: true,
        require_literal_separator: true,
        require_literal_leading_dot: true,
    };
    // Hidden directories such as `.git` can be large, so only read them if the pattern could match there.
    let hidden = rest.iter().any(|part| part.starts_with('.'));
    let depth = if rest.contains(&"**") { usize::MAX } else { rest.len() };
    let walk = WalkDir::new(&base)
        .min_depth(1)
        .max_depth(depth)
        .sort_by_file_name()
        .into_iter();
    let mut found = BTreeSet::new();
    for entry in walk.filter_entry(|e| hidden || e.depth() == 0 || !e.file_name().as_encoded_bytes().starts_with(b"."))
    {
        let entry = entry.map_err(|e| refuse(format!("a pattern that only covers readable directories ({e})")))?;
        let relative = entry.path().strip_prefix(&base).unwrap_or(entry.path());
        let is_link_to_directory = entry.path_is_symlink() && entry.path().is_dir();
        let is_wanted = entry.file_type().is_dir() == subtrees && !is_link_to_directory;
        if !is_wanted || !pattern.matches_path_with(relative, options) {
            continue;
        }
        let path = entry.path();
        let path = path
            .to_str()
            .ok_or_else(|| Error::invalid("path", path.to_string_lossy(), "a UTF-8 path"))?;
        found.insert(lock_path(root, root, path)?);
        if found.len() > PATHS {
            return Err(refuse(format!(
                "a pattern that matches at most {PATHS} files, or a whole directory such as `src/`"
            )));
        }
    }
    if found.is_empty() {
        return Err(refuse("a pattern that matches at least one file".to_owned()));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn spellings_of_one_file_are_one_lock_path() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        std::fs::create_dir_all(root.join("src/deep")).unwrap();
        std::os::unix::fs::symlink(root.join("src"), root.join("link")).unwrap();
        let absolute = root.join("src/a.rs").display().to_string();
        for named in [
            "src/a.rs",
            "./src/a.rs",
            "src/deep/../a.rs",
            "link/a.rs",
            "link/deep/../a.rs",
            &absolute,
        ] {
            assert_eq!(lock_path(&root, &root, named).unwrap().as_str(), "src/a.rs", "{named}");
        }
        for named in [
            "src/deep/",
            "link/deep/",
            "src/deep/x/..",
            &format!("{}/", root.join("src/deep").display()),
        ] {
            assert_eq!(lock_path(&root, &root, named).unwrap().as_str(), "src/deep/", "{named}");
        }
        assert_eq!(
            lock_path(&root, &root.join("src"), "a.rs").unwrap().as_str(),
            "src/a.rs"
        );
        assert_eq!(
            lock_path(&root, &root, "new/dir/a.rs").unwrap().as_str(),
            "new/dir/a.rs"
        );
    }

    #[test]
    fn both_ways_to_write_a_letter_are_one_lock_path() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let [short, long] = ["\u{fc}ber/gr\u{f6}\u{df}e.md", "u\u{308}ber/gro\u{308}\u{df}e.md"];
        let paths = || [short, long].map(|named| lock_path(&root, &root, named).unwrap().to_string());
        assert_eq!(paths(), [short, short], "a new file");
        for stored in [long, short] {
            std::fs::create_dir_all(root.join(stored).parent().unwrap()).unwrap();
            std::fs::write(root.join(stored), "").unwrap();
            assert_eq!(
                paths(),
                [stored, stored],
                "git, and programs of earlier releases, name it as it is stored"
            );
            std::fs::remove_dir_all(root.join(stored).parent().unwrap()).unwrap();
        }
    }

    #[test]
    fn names_in_another_case_are_one_lock_path_if_they_are_one_file() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        std::fs::create_dir(root.join("src")).unwrap();
        std::fs::write(root.join("src/a.rs"), "").unwrap();
        let is_one_file = root.join("SRC/A.rs").exists();
        let [stored, other] = ["src/a.rs", "SRC/A.rs"].map(|named| lock_path(&root, &root, named).unwrap());
        assert_eq!(stored.as_str(), "src/a.rs");
        assert_eq!(stored == other, is_one_file);
    }

    #[test]
    fn all_names_of_a_file_are_one_lock_path() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        std::fs::create_dir(root.join("packages")).unwrap();
        std::fs::write(root.join("AGENTS.md"), "").unwrap();
        for (target, link) in [
            ("packages", "pkg"),
            ("AGENTS.md", "CLAUDE.md"),
            ("../CLAUDE.md", "packages/twice.md"),
            ("new.md", "dangling.md"),
            ("/etc/hosts", "outside"),
            ("circle", "circle"),
        ] {
            std::os::unix::fs::symlink(target, root.join(link)).unwrap();
        }
        let path = |named: &str| lock_path(&root, &root, named).unwrap().to_string();
        for named in ["packages", "packages/", "pkg", "pkg/", "pkg/."] {
            assert_eq!(path(named), "packages/", "{named}");
        }
        for named in ["AGENTS.md", "CLAUDE.md", "pkg/twice.md"] {
            assert_eq!(path(named), "AGENTS.md", "{named}");
        }
        assert_eq!(
            (path("dangling.md"), path("outside")),
            ("new.md".to_owned(), "outside".to_owned())
        );
        assert!(lock_path(&root, &root, "circle").is_err());
        assert_eq!(lines(&root, &root, &["*.md"]), "AGENTS.md new.md");
    }

    #[test]
    fn paths_that_lead_out_of_the_root_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("root");
        std::fs::create_dir(&root).unwrap();
        let root = root.canonicalize().unwrap();
        std::os::unix::fs::symlink(dir.path(), root.join("out")).unwrap();
        for named in ["../x", "/etc/passwd", "out/x", "", "a\0b", "."] {
            assert!(lock_path(&root, &root, named).is_err(), "{named:?}");
        }
    }

    fn lines(root: &Path, cwd: &Path, named: &[&str]) -> String {
        lock_paths(root, cwd, named)
            .unwrap()
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[test]
    fn patterns_stand_for_the_files_that_are_there() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        for file in [
            "src/a.rs",
            "src/b.rs",
            "src/deep/c.rs",
            "src/.hidden.rs",
            ".git/d.rs",
            "pages/[id].tsx",
            "e.rs",
        ] {
            std::fs::create_dir_all(root.join(file).parent().unwrap()).unwrap();
            std::fs::write(root.join(file), "").unwrap();
        }
        std::os::unix::fs::symlink(&root, root.join("src/circle")).unwrap();
        std::os::unix::fs::symlink(root.join("src"), root.join("link")).unwrap();
        assert_eq!(lines(&root, &root, &["src/*.rs"]), "src/a.rs src/b.rs");
        assert_eq!(
            lines(&root, &root, &["./src/?.rs", "src/a.rs", "new.rs"]),
            "new.rs src/a.rs src/b.rs"
        );
        assert_eq!(
            lines(&root, &root, &["**/*.rs"]),
            "e.rs src/a.rs src/b.rs src/deep/c.rs"
        );
        assert_eq!(lines(&root, &root.join("src/deep"), &["../*.rs"]), "src/a.rs src/b.rs");
        assert_eq!(lines(&root, &root, &["link/**/c.*"]), "src/deep/c.rs");
        assert_eq!(lines(&root, &root, &["src/.*.rs"]), "src/.hidden.rs");
        assert_eq!(lines(&root, &root, &["*/"]), "pages/ src/");
        assert_eq!(
            lines(&root, &root, &["pages/[*].tsx", "pages/[new].tsx"]),
            "pages/[id].tsx pages/[new].tsx"
        );
        std::fs::write(root.join("src/*.rs"), "").unwrap();
        assert_eq!(
            lines(&root, &root, &["src/*.rs"]),
            "src/*.rs",
            "it is there as it is written"
        );
    }

    #[test]
    fn patterns_that_cannot_be_locked_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("root")).unwrap();
        let root = dir.path().join("root").canonicalize().unwrap();
        std::fs::write(dir.path().join("outside"), "").unwrap();
        for number in 0..=PATHS {
            std::fs::write(root.join(format!("{number}.many")), "").unwrap();
        }
        for named in ["*.none", "gone/*", "../*", "/etc/*", "*/../*", "a**b", "*.many"] {
            let refused = lock_paths(&root, &root, &[named]);
            assert!(
                matches!(refused, Err(Error::Invalid { field: "path", .. })),
                "{named}: {refused:?}"
            );
        }
        let Err(error) = lock_paths(&root, &root, &["*.many"]) else {
            panic!("too many")
        };
        assert!(error.to_string().contains("at most 64 files"), "{error}");
    }
}
