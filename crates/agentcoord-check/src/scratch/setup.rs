//! Knows when the setup command has to run again, and which command to suggest.

use std::path::Path;

use agentcoord_git::{Mode, RepoPath, TreeEntry};
use serde::{Deserialize, Serialize};
use walkdir::WalkDir;

use crate::digest::digest;

/// Each ecosystem's lockfiles with their install commands. The first one that exists is used.
const INSTALLERS: [&[(&str, &str)]; 2] = [
    &[
        ("pnpm-lock.yaml", "pnpm install --frozen-lockfile"),
        (".yarnrc.yml", "yarn install --immutable"),
        ("yarn.lock", "yarn install --frozen-lockfile"),
        ("bun.lock", "bun install --frozen-lockfile"),
        ("bun.lockb", "bun install --frozen-lockfile"),
        ("package-lock.json", "npm ci"),
        ("npm-shrinkwrap.json", "npm ci"),
    ],
    &[("uv.lock", "uv sync --locked"), ("poetry.lock", "poetry install")],
];

/// Files that say which dependencies to install, besides lockfiles and requirements files.
const MANIFESTS: [&str; 24] = [
    ".npmrc",
    ".nvmrc",
    ".python-version",
    ".tool-versions",
    ".yarnrc",
    ".yarnrc.yml",
    "Cargo.toml",
    "Gemfile",
    "Pipfile",
    "Podfile",
    "bunfig.toml",
    "composer.json",
    "environment.yml",
    "go.mod",
    "go.sum",
    "mix.exs",
    "npm-shrinkwrap.json",
    "package.json",
    "pnpm-workspace.yaml",
    "pubspec.yaml",
    "pyproject.toml",
    "setup.cfg",
    "setup.py",
    "uv.toml",
];

/// What tools write among installed dependencies while they run.
const RUNTIME_CACHES: [&str; 6] = ["__pycache__", ".cache", ".tmp", ".vite", ".vite-temp", ".vitest"];

/// Suggests a setup command for the project at `root`, based on its lockfiles.
pub fn suggest_setup(root: &Path) -> Option<String> {
    let installers = INSTALLERS
        .iter()
        .filter_map(|lockfiles| lockfiles.iter().find(|(name, _)| root.join(name).exists()));
    let commands: Vec<&str> = installers.map(|(_, command)| *command).collect();
    (!commands.is_empty()).then(|| commands.join(" && "))
}

/// Returns whether [`suggest_setup`] suggests this command for some project.
pub fn is_suggested_setup(command: &str) -> bool {
    let is_installer = |step| INSTALLERS.into_iter().flatten().any(|(_, known)| *known == step);
    command.split(" && ").all(is_installer)
}

/// Returns whether a file determines which dependencies are installed.
pub(super) fn is_manifest(path: &RepoPath) -> bool {
    let name = path.file_name();

    MANIFESTS.contains(&name.as_str())
        || [".lock", ".lockb", ".gemspec"]
            .iter()
            .any(|extension| name.ends_with(extension))
        || name.contains("-lock.")
        || is_requirements_file(path)
        || name.ends_with(".patch") && is_in(path, "patches")
}

/// Returns whether a file is named like one of pip's requirements files.
pub fn is_requirements_file(path: &RepoPath) -> bool {
    let name = path.file_name();
    name.ends_with(".txt")
        && (name.contains("requirements") || name.contains("constraints") || is_in(path, "requirements"))
}

fn is_in(path: &RepoPath, dir: &str) -> bool {
    path.parents().any(|parent| parent.file_name() == dir)
}

/// Returns whether a `node_modules` holds copies of the repository's own directories, which is how pnpm and yarn install
/// `file:` dependencies.
pub(super) fn has_local_package_copies(node_modules: &Path) -> bool {
    let is_local = |reference: &str, marker: &str| reference.contains(marker) && !reference.contains(".tgz");

    // Other package managers have neither of these.
    let mut store = std::fs::read_dir(node_modules.join(".pnpm"))
        .into_iter()
        .flatten()
        .flatten();
    let integrity = std::fs::read_to_string(node_modules.join(".yarn-integrity")).unwrap_or_default();
    store.any(|package| is_local(&package.file_name().to_string_lossy(), "file+"))
        || integrity.lines().any(|line| is_local(line, "@file:"))
}

/// Hashes everything that a setup command's result depends on.
pub(super) fn hash_inputs(command: &str, files: &[TreeEntry]) -> String {
    let words = command.split(|letter: char| letter.is_whitespace() || "\"';&|<>()=".contains(letter));
    let mut named: Vec<RepoPath> = words.map(|word| RepoPath::new(word.trim_start_matches("./"))).collect();
    if named.contains(&RepoPath::new("make")) {
        named.extend(["GNUmakefile", "Makefile", "makefile"].map(RepoPath::new));
    }

    let is_input =
        |file: &&TreeEntry| file.mode == Mode::Submodule || is_manifest(&file.path) || named.contains(&file.path);
    let inputs = files.iter().filter(is_input);
    let parts = inputs.flat_map(|file| [file.path.as_bytes(), file.id.as_str().as_bytes()]);
    digest(std::iter::once(command.as_bytes()).chain(parts))
}

/// What a setup command has installed in a scratch worktree.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Installation {
    inputs: String,
    pub(super) paths: Vec<RepoPath>,
    contents: String,
}

impl Installation {
    pub(super) fn record(root: &Path, inputs: String, paths: Vec<RepoPath>) -> Self {
        Self {
            inputs,
            contents: hash_contents(root, &paths),
            paths,
        }
    }

    /// Returns whether it was made from the same inputs, and no check has changed it since.
    pub(super) fn is_current(&self, root: &Path, inputs: &str) -> bool {
        self.inputs == inputs && self.contents == hash_contents(root, &self.paths)
    }
}

fn hash_contents(root: &Path, paths: &[RepoPath]) -> String {
    let walk = |path: &RepoPath| {
        let entries = WalkDir::new(path.under(root))
            .follow_root_links(false)
            .sort_by_file_name()
            .into_iter();
        entries.filter_entry(|entry| !RUNTIME_CACHES.iter().any(|cache| entry.file_name() == *cache))
    };

    // A file that can't be read drops out, which changes the hash.
    let files = paths
        .iter()
        .flat_map(walk)
        .flatten()
        .filter(|entry| !entry.file_type().is_dir());
    digest(files.filter_map(|file| {
        let metadata = file.metadata().ok()?;
        Some(format!(
            "{:?} {} {:?}",
            file.path(),
            metadata.len(),
            metadata.modified().ok()?
        ))
    }))
}
