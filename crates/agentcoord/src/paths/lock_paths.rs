//! Turns a caller's paths and patterns into canonical lock paths.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf, is_separator};

use agentcoord_core::limits::PATHS;
use agentcoord_core::lock::LockPath;
use agentcoord_core::{Error, Result};
use agentcoord_system::files::real;
use glob::{MatchOptions, Pattern, PatternError};
use walkdir::{DirEntry, WalkDir};

use crate::paths::checkout::follow_gitfile;
use crate::paths::real_path::resolve;

/// The name of the lock on git's staging area.
const GIT_INDEX_LOCK: &str = "@git/index";

const WILDCARDS: [char; 2] = ['*', '?'];

const MATCH_OPTIONS: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: true,
};

/// Converts a path to its canonical lock path. `named` is resolved against `cwd` and must be inside `root`. Symlinks
/// are followed, so that every name for a file maps to the same lock.
///
/// The file doesn't have to exist yet. A directory covers everything in it. A symlink that points outside the root
/// isn't followed. `@names` are used as is, except that each worktree has its own `@git/index`.
///
/// # Errors
/// `Invalid` if the path is outside the root, or if [`LockPath::parse`] rejects it.
pub fn lock_path(root: &Path, cwd: &Path, named: &str) -> Result<LockPath> {
    if named == GIT_INDEX_LOCK
        && let Some(worktree) = linked_worktree_name(root)
    {
        return LockPath::parse(&format!("@git/worktrees/{worktree}/index"));
    }
    if named.starts_with('@') || named.is_empty() || named.contains('\0') {
        return LockPath::parse(named);
    }

    let outside = || Error::invalid("path", named, format!("a path inside {}", root.display()));
    let resolved = resolve(&cwd.join(named), root).ok_or_else(outside)?;
    let relative = resolved.strip_prefix(root).map_err(|_| outside())?;

    let components: Option<Vec<&str>> = relative.iter().map(OsStr::to_str).collect();
    let components = components.ok_or_else(|| Error::invalid("path", named, "a UTF-8 path"))?;
    let mut text = components.join("/");

    let is_subtree = matches!(named.rsplit(is_separator).next(), Some("" | "." | "..")) || is_directory(&resolved);
    if is_subtree {
        text.push('/');
    }
    LockPath::parse(&text)
}

/// Returns the name of a linked worktree, or `None` for the main worktree or outside a repository.
fn linked_worktree_name(root: &Path) -> Option<String> {
    let git_dir = follow_gitfile(&root.join(".git"))?;
    if git_dir.parent()?.file_name()? != "worktrees" {
        return None;
    }
    Some(git_dir.file_name()?.to_string_lossy().into_owned())
}

/// Returns whether a path is a directory, without following symlinks.
fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir())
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
    for name in named.iter().map(AsRef::as_ref) {
        // Extended-length paths on Windows start with `\\?\`, which isn't a wildcard.
        let has_wildcard = name.trim_start_matches(r"\\?\").contains(WILDCARDS);
        let is_pattern = has_wildcard && !name.starts_with('@') && !name.contains('\0');

        if is_pattern && cwd.join(name).symlink_metadata().is_err() {
            paths.extend(expand_pattern(root, cwd, name)?);
        } else {
            paths.insert(lock_path(root, cwd, name)?);
        }
    }
    Ok(paths.into_iter().collect())
}

/// Returns the lock paths of the existing files or directories that a pattern matches.
fn expand_pattern(root: &Path, cwd: &Path, pattern: &str) -> Result<BTreeSet<LockPath>> {
    let invalid = |allowed: String| Error::invalid("path", pattern, allowed);

    let (base, components) = split_pattern(root, cwd, pattern)?;
    let glob = compile_glob(&components.join("/")).map_err(|error| {
        invalid(format!(
            "`*` or `?` within a name, or `**` for whole directories ({})",
            error.msg
        ))
    })?;
    let wants_directories = pattern.ends_with(is_separator);

    let mut paths = BTreeSet::new();
    for entry in walk_candidates(&base, &components) {
        let entry =
            entry.map_err(|error| invalid(format!("a pattern that only covers readable directories ({error})")))?;
        let path = entry.path();

        let relative = path.strip_prefix(&base).unwrap_or(path);
        let is_link_to_directory = entry.path_is_symlink() && path.is_dir();
        let is_wanted = entry.file_type().is_dir() == wants_directories && !is_link_to_directory;
        if !is_wanted || !glob.matches_path_with(relative, MATCH_OPTIONS) {
            continue;
        }

        let Some(text) = path.to_str() else {
            return Err(Error::invalid("path", path.to_string_lossy(), "a UTF-8 path"));
        };
        paths.insert(lock_path(root, root, text)?);
        if paths.len() > PATHS {
            let allowed = format!("a pattern that matches at most {PATHS} files, or a whole directory such as `src/`");
            return Err(invalid(allowed));
        }
    }

    if paths.is_empty() {
        return Err(invalid("a pattern that matches at least one file".to_owned()));
    }
    Ok(paths)
}

/// Splits a pattern into the canonical directory before its first wildcard, and the components from there on.
fn split_pattern<'a>(root: &Path, cwd: &Path, pattern: &'a str) -> Result<(PathBuf, Vec<&'a str>)> {
    let invalid = |allowed: String| Error::invalid("path", pattern, allowed);

    let mut prefix: Vec<&str> = pattern
        .split(is_separator)
        .filter(|component| !matches!(*component, "" | "."))
        .collect();
    let first_wildcard = prefix.iter().position(|component| component.contains(WILDCARDS));
    let rest = prefix.split_off(first_wildcard.unwrap_or(prefix.len()));
    if rest.contains(&"..") {
        return Err(invalid("a pattern with no `..` after the first `*` or `?`".to_owned()));
    }

    let start = if pattern.starts_with(is_separator) {
        Path::new("/")
    } else {
        cwd
    };
    let base = start.join(prefix.join("/"));
    let base = real(&base).map_err(|error| invalid(format!("a pattern in an existing directory ({error})")))?;
    if !base.starts_with(root) {
        return Err(invalid(format!("a path inside {}", root.display())));
    }

    Ok((base, rest))
}

/// Compiles a glob in which only the wildcards are special. Brackets and braces are common in file names, such as
/// `[id].tsx`.
fn compile_glob(pattern: &str) -> Result<Pattern, PatternError> {
    let escape = |c: char| {
        if WILDCARDS.contains(&c) {
            c.to_string()
        } else {
            Pattern::escape(&c.to_string())
        }
    };
    Pattern::new(&pattern.chars().map(escape).collect::<String>())
}

/// Walks the entries below `base` that a pattern with these components could match.
fn walk_candidates(base: &Path, components: &[&str]) -> impl Iterator<Item = Result<DirEntry, walkdir::Error>> {
    let max_depth = if components.contains(&"**") {
        usize::MAX
    } else {
        components.len()
    };

    // Hidden directories such as `.git` can be large, so only read them if the pattern could match there.
    let includes_hidden = components.iter().any(|component| component.starts_with('.'));
    let is_hidden = |entry: &DirEntry| entry.depth() > 0 && entry.file_name().as_encoded_bytes().starts_with(b".");

    WalkDir::new(base)
        .min_depth(1)
        .max_depth(max_depth)
        .sort_by_file_name()
        .into_iter()
        .filter_entry(move |entry| includes_hidden || !is_hidden(entry))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn equivalent_paths_map_to_one_lock_path() {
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
    fn unicode_normalization_forms_map_to_one_lock_path() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let [composed, decomposed] = ["\u{fc}ber/gr\u{f6}\u{df}e.md", "u\u{308}ber/gro\u{308}\u{df}e.md"];
        let paths = || [composed, decomposed].map(|named| lock_path(&root, &root, named).unwrap().to_string());

        assert_eq!(paths(), [composed, composed], "a new file");

        for stored in [decomposed, composed] {
            std::fs::create_dir_all(root.join(stored).parent().unwrap()).unwrap();
            std::fs::write(root.join(stored), "").unwrap();
            assert_eq!(
                paths(),
                [stored, stored],
                "the path is spelled as it's stored, like in git and earlier releases"
            );
            std::fs::remove_dir_all(root.join(stored).parent().unwrap()).unwrap();
        }
    }

    #[test]
    fn case_is_ignored_if_the_file_system_ignores_it() {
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
    fn symlinks_map_to_the_lock_path_of_their_target() {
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
        assert_eq!(expand(&root, &root, &["*.md"]), "AGENTS.md new.md");
    }

    #[test]
    fn paths_outside_the_root_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("root");
        std::fs::create_dir(&root).unwrap();
        let root = root.canonicalize().unwrap();
        std::os::unix::fs::symlink(dir.path(), root.join("out")).unwrap();

        for named in ["../x", "/etc/passwd", "out/x", "", "a\0b", "."] {
            assert!(lock_path(&root, &root, named).is_err(), "{named:?}");
        }
    }

    fn expand(root: &Path, cwd: &Path, named: &[&str]) -> String {
        lock_paths(root, cwd, named)
            .unwrap()
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[test]
    fn patterns_expand_to_existing_files() {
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

        assert_eq!(expand(&root, &root, &["src/*.rs"]), "src/a.rs src/b.rs");
        assert_eq!(
            expand(&root, &root, &["./src/?.rs", "src/a.rs", "new.rs"]),
            "new.rs src/a.rs src/b.rs"
        );
        assert_eq!(
            expand(&root, &root, &["**/*.rs"]),
            "e.rs src/a.rs src/b.rs src/deep/c.rs"
        );
        assert_eq!(expand(&root, &root.join("src/deep"), &["../*.rs"]), "src/a.rs src/b.rs");
        assert_eq!(expand(&root, &root, &["link/**/c.*"]), "src/deep/c.rs");
        assert_eq!(expand(&root, &root, &["src/.*.rs"]), "src/.hidden.rs");
        assert_eq!(expand(&root, &root, &["*/"]), "pages/ src/");
        assert_eq!(
            expand(&root, &root, &["pages/[*].tsx", "pages/[new].tsx"]),
            "pages/[id].tsx pages/[new].tsx"
        );

        std::fs::write(root.join("src/*.rs"), "").unwrap();
        assert_eq!(
            expand(&root, &root, &["src/*.rs"]),
            "src/*.rs",
            "a file has exactly that name"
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
