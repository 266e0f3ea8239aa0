//! Recognizes the files that list dependencies.
//!
//! Cargo, Go, Gradle and the like are absent, because they fetch what a build needs by themselves.

use std::path::Path;

use agentcoord::settings::REPOSITORY_FILE;
use agentcoord_git::RepoPath;

use crate::detect::detect_commands;

/// Manifests in these directories belong to someone else's package, or to a test.
const FOREIGN_DIRS: [&str; 5] = ["node_modules", "vendor", "fixtures", "__fixtures__", "testdata"];

/// A family of package managers that read the same manifests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it all")]
pub enum Ecosystem {
    Node,
    Python,
    /// A requirements file, which is installed by name.
    Pip,
    Conda,
    Ruby,
    Php,
    Elixir,
    Dart,
    CocoaPods,
}

impl Ecosystem {
    /// Identifies a manifest or lockfile by its path.
    pub fn of_manifest(path: &RepoPath) -> Option<Self> {
        let ecosystem = match path.file_name().as_str() {
            "package.json" | "package-lock.json" | "npm-shrinkwrap.json" => Self::Node,
            "pnpm-lock.yaml" | "pnpm-workspace.yaml" | "yarn.lock" | "bun.lock" | "bun.lockb" => Self::Node,
            "pyproject.toml" | "setup.py" | "uv.lock" | "poetry.lock" | "pdm.lock" => Self::Python,
            "Pipfile" | "Pipfile.lock" => Self::Python,
            "environment.yml" => Self::Conda,
            "Gemfile" | "Gemfile.lock" => Self::Ruby,
            "composer.json" | "composer.lock" => Self::Php,
            "mix.lock" => Self::Elixir,
            "pubspec.yaml" | "pubspec.lock" => Self::Dart,
            "Podfile" | "Podfile.lock" => Self::CocoaPods,
            name if name.ends_with(".gemspec") => Self::Ruby,
            _ if is_requirements_file(path) => Self::Pip,
            _ => return None,
        };

        let is_foreign = path
            .parents()
            .any(|dir| FOREIGN_DIRS.contains(&dir.file_name().as_str()));
        if is_foreign { None } else { Some(ecosystem) }
    }
}

/// Says how to give the project at `root` a setup command.
pub(crate) fn advise_setup(root: &Path) -> String {
    let setup = match detect_commands(root, None).setup {
        Some(setup) => format!("`setup = {:?}`", setup.command),
        None => "a `setup` command".to_owned(),
    };
    let advice = format!("add {setup} to {REPOSITORY_FILE}, and approve it with `agentcoord trust`");

    if setup.contains(".venv") {
        return format!("{advice}. The check has to use that .venv");
    }
    advice
}

fn is_requirements_file(path: &RepoPath) -> bool {
    let name = path.file_name();
    if !name.ends_with(".txt") {
        return false;
    }

    let is_in_requirements = path.parents().any(|dir| dir.file_name() == "requirements");
    name.contains("requirements") || name.contains("constraints") || is_in_requirements
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn self_installing_tools_and_foreign_packages_are_ignored() {
        for path in [
            "Cargo.toml",
            "Cargo.lock",
            "go.mod",
            "go.sum",
            "test/fixtures/a/package.json",
            "notes.txt",
        ] {
            assert!(Ecosystem::of_manifest(&RepoPath::new(path)).is_none(), "{path}");
        }
    }
}
