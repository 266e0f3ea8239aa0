//! Works out which install commands a change calls for, and where to run them.

use std::collections::BTreeSet;
use std::path::Path;

use agentcoord_check::Ecosystem;
use agentcoord_git::{CommitId, Git, RepoPath};
use agentcoord_system::quote::shell_quote;
use serde::{Deserialize, Serialize};

use crate::error::Result;

/// The most installs that are kept for one landing, and the most files that are kept for each.
const MAX_KEPT: usize = 10;

/// Files that a package manager rewrites whenever it installs something.
const INSTALL_RECEIPTS: [(&str, &str); 5] = [
    ("npm install", "node_modules/.package-lock.json"),
    ("pnpm install", "node_modules/.modules.yaml"),
    ("yarn install", "node_modules/.yarn-integrity"),
    ("yarn install", "node_modules/.yarn-state.yml"),
    ("composer install", "vendor/composer/installed.json"),
];

/// A command that brings one directory's dependencies up to date.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Install {
    pub(super) dir: RepoPath,
    pub(super) command: String,
    /// The changed files that make it necessary.
    pub(super) files: Vec<RepoPath>,
}

impl Install {
    /// Returns whether it has visibly been run in the checkout at `root` since its files last changed.
    pub(super) fn is_done(&self, root: &Path) -> bool {
        let modified = |path: &RepoPath| path.under(root).metadata().and_then(|file| file.modified()).ok();

        let receipts = INSTALL_RECEIPTS.iter().filter(|(command, _)| *command == self.command);
        let installed_at = receipts.filter_map(|(_, file)| modified(&self.dir.join(file))).max();
        let changed_at = self.files.iter().filter_map(modified).max();

        // Without a receipt there's no time, and `None` is never the greater.
        installed_at > changed_at
    }
}

/// Lists the installs that a checkout needs when it moves from `old` to `new`.
pub(super) fn find_installs(git: &Git, old: &CommitId, new: &CommitId) -> Result<Vec<Install>> {
    let changed = git.changed_paths(old, new)?.into_iter();
    let manifests: Vec<_> = changed
        .filter_map(|path| Some((Ecosystem::of_manifest(&path)?, path)))
        .collect();
    if manifests.is_empty() {
        return Ok(Vec::new());
    }

    let files = git.list_tree(new)?.into_iter().filter(|entry| entry.mode.is_file());
    let files: BTreeSet<RepoPath> = files.map(|entry| entry.path).collect();

    let mut installs: Vec<Install> = Vec::new();
    // A deleted manifest leaves nothing to install.
    for (ecosystem, path) in manifests.into_iter().filter(|(_, path)| files.contains(path)) {
        let (dir, command) = choose_command(ecosystem, &path, |file| files.contains(file));
        let has_room = installs.len() < MAX_KEPT;

        match installs
            .iter_mut()
            .find(|install| install.dir == dir && install.command == command)
        {
            Some(known) if known.files.len() < MAX_KEPT => known.files.push(path),
            None if has_room => installs.push(Install {
                dir,
                command,
                files: vec![path],
            }),
            // The limit has been reached. A notice only names the first few anyway.
            _ => {}
        }
    }
    Ok(installs)
}

/// Chooses a directory and a command. The nearest lockfile decides, since the packages of a monorepo share one.
fn choose_command(ecosystem: Ecosystem, manifest: &RepoPath, exists: impl Fn(&RepoPath) -> bool) -> (RepoPath, String) {
    let (lockfiles, fallback): (&[(&str, &str)], _) = match ecosystem {
        Ecosystem::Node => (
            &[
                ("pnpm-lock.yaml", "pnpm install"),
                ("pnpm-workspace.yaml", "pnpm install"),
                ("yarn.lock", "yarn install"),
                ("bun.lock", "bun install"),
                ("bun.lockb", "bun install"),
                ("package-lock.json", "npm install"),
                ("npm-shrinkwrap.json", "npm install"),
            ],
            "npm install",
        ),
        Ecosystem::Python => (
            &[
                ("uv.lock", "uv sync"),
                ("poetry.lock", "poetry install"),
                ("pdm.lock", "pdm install"),
                ("Pipfile", "pipenv install --dev"),
            ],
            "pip install -e .",
        ),
        Ecosystem::Pip => {
            // The `./` keeps a name that starts with a dash from being read as an option.
            let file = shell_quote(&format!("./{manifest}"));
            return (RepoPath::default(), format!("pip install -r {file}"));
        }
        Ecosystem::Conda => (&[], "conda env update"),
        Ecosystem::Ruby => (&[("Gemfile", "bundle install")], "bundle install"),
        Ecosystem::Php => (&[], "composer install"),
        Ecosystem::Elixir => (&[], "mix deps.get"),
        Ecosystem::Dart => (&[], "dart pub get"),
        Ecosystem::CocoaPods => (&[], "pod install"),
    };

    // Search from the manifest's directory up to the root. Without a lockfile, install next to the manifest.
    let mut dirs: Vec<RepoPath> = std::iter::once(RepoPath::default()).chain(manifest.parents()).collect();
    for dir in dirs.iter().rev() {
        if let Some((_, command)) = lockfiles.iter().find(|(name, _)| exists(&dir.join(name))) {
            return (dir.clone(), (*command).to_owned());
        }
    }
    (dirs.pop().unwrap_or_default(), fallback.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nearest_lockfile_decides_the_command_and_its_directory() {
        let tree = ["pnpm-lock.yaml", "site/yarn.lock", "api/uv.lock", "old/poetry.lock"].map(RepoPath::new);

        for (manifest, dir, command) in [
            ("packages/a/package.json", "", "pnpm install"),
            ("site/package.json", "site", "yarn install"),
            ("api/libs/a/pyproject.toml", "api", "uv sync"),
            ("old/poetry.lock", "old", "poetry install"),
            ("tool/pyproject.toml", "tool", "pip install -e ."),
            ("a b/requirements.txt", "", "pip install -r './a b/requirements.txt'"),
            ("Gemfile.lock", "", "bundle install"),
            ("shop/composer.lock", "shop", "composer install"),
        ] {
            let path = RepoPath::new(manifest);
            let ecosystem = Ecosystem::of_manifest(&path).expect("a manifest");

            let chosen = choose_command(ecosystem, &path, |file| tree.contains(file));
            assert_eq!(chosen, (RepoPath::new(dir), command.to_owned()));
        }
    }
}
