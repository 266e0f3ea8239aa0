//! Rules about which files exist, and what no file may contain.

use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::Result;

use super::tree::Tree;
use crate::command;

/// The files allowed in the root, other than dotfiles.
const ROOT: [&str; 9] = [
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "Cargo.lock",
    "Cargo.toml",
    "LICENSE",
    "README.md",
    "docker-compose.yml",
    "pyproject.toml",
];

/// The directories allowed in the root, other than hidden ones.
const FOLDERS: [&str; 7] = ["compat", "crates", "docs", "examples", "packaging", "python", "xtask"];

/// Directories that our examples and containers use too, so a mention says nothing about anyone's machine.
const EXAMPLE_DIRS: [&str; 5] = ["/", "/tmp", "/home/ada", "/home/ann", "/home/bob"];

/// Package registry hosts. Each machine configures for itself where its packages come from.
const HOSTS: [&str; 6] = [
    concat!("crates", ".io"),
    concat!("npmjs", ".org"),
    concat!("pypi", ".org"),
    concat!("proxy.golang", ".org"),
    concat!("deb.debian", ".org"),
    concat!("archive.ubuntu", ".com"),
];

/// Finds files and directories that don't belong in the root.
pub(super) fn root(tree: &Tree) -> Result<Vec<String>> {
    let stray = tree.files().filter(|f| match f.path.split_once('/') {
        Some((folder, _)) => !folder.starts_with('.') && !FOLDERS.contains(&folder),
        None => !f.path.starts_with('.') && !ROOT.contains(&f.path.as_str()),
    });
    Ok(stray
        .map(|f| format!("{} does not belong in the root", f.path))
        .collect())
}

/// Checks that the changelog has a section for unreleased changes.
pub(super) fn changelog(tree: &Tree) -> Result<Vec<String>> {
    let kept = tree
        .files()
        .any(|f| f.path == "CHANGELOG.md" && f.text.lines().any(|l| l == "## [Unreleased]"));
    Ok(if kept {
        Vec::new()
    } else {
        vec!["CHANGELOG.md has no [Unreleased] section".to_owned()]
    })
}

/// Finds package registry hosts, and paths in this machine's checkout or home directory.
pub(super) fn no_foreign_places(tree: &Tree) -> Result<Vec<String>> {
    let mut own_dirs: Vec<PathBuf> = env::home_dir().into_iter().collect();
    // A top-level checkout, such as a container's, has a name that many unrelated paths contain.
    if command::root().parent() != Some(Path::new("/")) {
        own_dirs.push(command::root());
    }
    find_places(tree, &own_dirs)
}

fn find_places(tree: &Tree, own_dirs: &[PathBuf]) -> Result<Vec<String>> {
    let words: Vec<String> = own_dirs
        .iter()
        .filter(|dir| !EXAMPLE_DIRS.iter().any(|example| *dir == Path::new(example)))
        .map(|dir| dir.join("").display().to_string())
        .chain(HOSTS.map(str::to_owned))
        .collect();

    let mut problems = Vec::new();
    for file in tree.files().filter(|f| f.path != "Cargo.lock") {
        for (number, line) in file.text.lines().enumerate() {
            if let Some(word) = words.iter().find(|word| line.contains(*word)) {
                problems.push(format!("{}:{}: {word}", file.path, number + 1));
            }
        }
    }
    Ok(problems)
}

/// Finds the commit hashes of releases in the README and the manual, which describe the current version.
pub(super) fn no_release_hashes(tree: &Tree) -> Result<Vec<String>> {
    let releases = list_releases()?;
    let pages = tree
        .files()
        .filter(|file| file.path == "README.md" || file.path.starts_with("docs/"));

    let mut problems = Vec::new();
    for page in pages {
        for (number, line) in page.text.lines().enumerate() {
            if let Some(hash) = releases.iter().find(|hash| line.contains(hash.as_str())) {
                problems.push(format!("{}:{}: {hash} belongs in CHANGELOG.md", page.path, number + 1));
            }
        }
    }
    Ok(problems)
}

/// Lists each release's shortest hash. The tree lacks their folders, which only hold binary files.
fn list_releases() -> Result<Vec<String>> {
    let mut releases = Vec::new();
    for entry in fs::read_dir(command::root().join("compat/data"))? {
        let entry = entry?;
        let hash: String = entry.file_name().to_string_lossy().chars().take(7).collect();
        if entry.path().is_dir() && hash.chars().all(|c| c.is_ascii_hexdigit()) {
            releases.push(hash);
        }
    }
    Ok(releases)
}

#[cfg(test)]
mod tests {
    use super::super::{finds, holds};
    use super::*;

    #[test]
    fn root_holds_what_it_should() {
        holds(root);
        let strays = [
            ("notes.md", ""),
            ("scripts/run.sh", ""),
            ("README.md", ""),
            ("docs/a.md", ""),
            (".ci/run", ""),
        ];
        assert_eq!(finds(root, &strays), 2);
    }

    #[test]
    fn changelog_has_a_place_for_the_next_line() {
        holds(changelog);
        assert_eq!(finds(changelog, &[("CHANGELOG.md", "# Changelog\n")]), 1);
    }

    #[test]
    fn no_file_names_a_machine_or_a_registry() {
        holds(no_foreign_places);
        let host = format!("https://{}/x\n", HOSTS[0]);
        assert_eq!(
            finds(
                |tree| find_places(tree, &["/srv/shop".into()]),
                &[("a.md", "cd /srv/shop/x\n"), ("b.toml", &host), ("Cargo.lock", &host)]
            ),
            2
        );
    }

    #[test]
    fn the_manual_names_no_release() {
        holds(no_release_hashes);
        let files = [
            ("README.md", "Since 16cd14c2"),
            ("docs/guides/tasks.md", "Since 16cd14c\n3223e425  ready"),
            ("CHANGELOG.md", "Since 16cd14c2"),
        ];
        assert_eq!(finds(no_release_hashes, &files), 2);
    }

    #[test]
    fn compose_file_runs_redis_as_the_project_needs_it() {
        let tree = Tree::read().expect("the repository");
        let compose = tree
            .files()
            .find(|f| f.path == "docker-compose.yml")
            .expect("docker-compose.yml");
        let lines: Vec<&str> = compose.text.lines().map(str::trim).collect();
        for line in [
            "- \"${REDIS_ADDRESS:-127.0.0.1}:6379:6379\"",
            "healthcheck:",
            "- redis-data:/data",
        ] {
            assert!(lines.contains(&line), "docker-compose.yml lacks `{line}`");
        }
        let images: Vec<&&str> = lines.iter().filter(|l| l.starts_with("image:")).collect();
        assert_eq!(images, [&"image: redis:7-alpine"], "one service");
        // A named volume must be declared, or compose refuses the file.
        assert!(
            compose.text.contains("\nvolumes:\n  redis-data:"),
            "the volume is not declared"
        );
    }
}
