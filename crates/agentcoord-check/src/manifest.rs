//! Recognizes the files that list dependencies, and tells whether a change to one can affect what's installed.
//!
//! Cargo, Go, Gradle and the like are absent, because they fetch what a build needs by themselves.

use agentcoord_git::RepoPath;
use serde_json::Value;

/// Manifests in these directories belong to someone else's package, or to a test.
const FOREIGN_DIRS: [&str; 5] = ["node_modules", "vendor", "fixtures", "__fixtures__", "testdata"];

const PACKAGE_JSON_FIELDS: &[&str] = &[
    "/dependencies",
    "/devDependencies",
    "/optionalDependencies",
    "/peerDependencies",
    "/overrides",
    "/resolutions",
    "/workspaces",
    "/catalog",
    "/catalogs",
    "/patchedDependencies",
    "/pnpm",
];
const PYPROJECT_FIELDS: &[&str] = &[
    "/project/dependencies",
    "/project/optional-dependencies",
    "/dependency-groups",
    "/tool/poetry/dependencies",
    "/tool/poetry/dev-dependencies",
    "/tool/poetry/group",
    "/tool/pdm/dev-dependencies",
    "/tool/uv/dev-dependencies",
    "/tool/uv/override-dependencies",
    "/tool/uv/sources",
    "/tool/uv/workspace",
];
const COMPOSER_FIELDS: &[&str] = &["/require", "/require-dev", "/repositories", "/replace"];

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

/// Which parts of a file determine the dependencies.
#[derive(Clone, Copy, Debug)]
enum Format {
    /// All of it.
    Opaque,
    /// Every line but comments and the project's own version.
    Lines,
    /// The values at these JSON pointers.
    Json(&'static [&'static str]),
    Toml(&'static [&'static str]),
    NpmLock,
    UvLock,
}

/// A manifest or lockfile.
#[derive(Clone, Copy, Debug)]
pub struct Manifest {
    /// Which package managers read it.
    pub ecosystem: Ecosystem,
    format: Format,
}

impl Manifest {
    /// Identifies a manifest or lockfile by its path.
    pub fn recognize(path: &RepoPath) -> Option<Self> {
        if path
            .parents()
            .any(|dir| FOREIGN_DIRS.contains(&dir.file_name().as_str()))
        {
            return None;
        }

        let (ecosystem, format) = match path.file_name().as_str() {
            "package.json" => (Ecosystem::Node, Format::Json(PACKAGE_JSON_FIELDS)),
            "package-lock.json" | "npm-shrinkwrap.json" => (Ecosystem::Node, Format::NpmLock),
            "pnpm-lock.yaml" | "yarn.lock" | "bun.lock" | "bun.lockb" => (Ecosystem::Node, Format::Opaque),
            "pnpm-workspace.yaml" => (Ecosystem::Node, Format::Lines),
            "pyproject.toml" => (Ecosystem::Python, Format::Toml(PYPROJECT_FIELDS)),
            "uv.lock" => (Ecosystem::Python, Format::UvLock),
            "poetry.lock" | "pdm.lock" | "Pipfile.lock" => (Ecosystem::Python, Format::Opaque),
            "Pipfile" => (Ecosystem::Python, Format::Toml(&["/packages", "/dev-packages"])),
            "setup.py" => (Ecosystem::Python, Format::Lines),
            "environment.yml" => (Ecosystem::Conda, Format::Lines),
            "Gemfile" => (Ecosystem::Ruby, Format::Lines),
            "Gemfile.lock" => (Ecosystem::Ruby, Format::Opaque),
            "composer.json" => (Ecosystem::Php, Format::Json(COMPOSER_FIELDS)),
            "composer.lock" => (Ecosystem::Php, Format::Json(&["/packages", "/packages-dev"])),
            "mix.lock" => (Ecosystem::Elixir, Format::Opaque),
            "pubspec.yaml" => (Ecosystem::Dart, Format::Lines),
            "pubspec.lock" => (Ecosystem::Dart, Format::Opaque),
            "Podfile" => (Ecosystem::CocoaPods, Format::Lines),
            "Podfile.lock" => (Ecosystem::CocoaPods, Format::Opaque),
            name if name.ends_with(".gemspec") => (Ecosystem::Ruby, Format::Lines),
            _ if is_requirements_file(path) => (Ecosystem::Pip, Format::Lines),
            _ => return None,
        };
        Some(Self { ecosystem, format })
    }

    /// Returns whether two versions of the file may call for different dependencies. `old` is `None` for a new file.
    pub fn has_changed(self, old: Option<&[u8]>, new: &[u8]) -> bool {
        if old == Some(new) {
            return false;
        }
        let old = old.map_or(Some(Vec::new()), |old| self.extract(old));

        // A file that can't be parsed could mean anything.
        old.zip(self.extract(new)).is_none_or(|(old, new)| old != new)
    }

    /// Extracts the parts that determine the dependencies, each with the name of its field.
    fn extract(self, content: &[u8]) -> Option<Vec<(&'static str, Value)>> {
        let text = str::from_utf8(content).ok()?;

        Some(match self.format {
            Format::Opaque => vec![("", text.into())],
            Format::Lines => significant_lines(text).map(|line| ("", line.into())).collect(),
            Format::Json(fields) => select(&serde_json::from_str(text).ok()?, fields),
            Format::Toml(fields) => select(&toml::from_str(text).ok()?, fields),
            Format::NpmLock => {
                let mut lock: Value = serde_json::from_str(text).ok()?;
                if let Some(Value::Object(packages)) = lock.get_mut("packages") {
                    let own = packages.iter_mut().filter(|(path, _)| !path.contains("node_modules/"));
                    own.for_each(|(_, package)| remove_version(package));
                }
                // The first format of the lockfile has only `dependencies`, and the second has both.
                let field = if lock.get("packages").is_some() {
                    "/packages"
                } else {
                    "/dependencies"
                };
                select(&lock, &[field])
            }
            Format::UvLock => {
                let mut lock: Value = toml::from_str(text).ok()?;
                let is_own = |package: &Value| {
                    ["editable", "virtual"]
                        .iter()
                        .any(|kind| package["source"][kind].is_string())
                };
                if let Some(Value::Array(packages)) = lock.get_mut("package") {
                    packages
                        .iter_mut()
                        .filter(|package| is_own(package))
                        .for_each(remove_version);
                }
                select(&lock, &["/package"])
            }
        })
    }
}

fn is_requirements_file(path: &RepoPath) -> bool {
    let name = path.file_name();
    let is_in_requirements = path.parents().any(|dir| dir.file_name() == "requirements");

    name.ends_with(".txt") && (name.contains("requirements") || name.contains("constraints") || is_in_requirements)
}

fn select(document: &Value, fields: &[&'static str]) -> Vec<(&'static str, Value)> {
    let value_of = |field: &&'static str| Some((*field, document.pointer(field)?.clone()));
    fields.iter().filter_map(value_of).collect()
}

fn remove_version(package: &mut Value) {
    if let Value::Object(fields) = package {
        fields.remove("version");
    }
}

fn significant_lines(text: &str) -> impl Iterator<Item = &str> {
    // In YAML, an indented `version:` belongs to a dependency.
    let is_own_version = |line: &str| {
        let assigned = line.split_once('=').map(|(name, value)| (name.trim(), value));
        line.starts_with("version:")
            || assigned
                .is_some_and(|(name, value)| name.rsplit('.').next() == Some("version") && !value.starts_with('='))
    };

    text.lines()
        .filter(move |line| !is_own_version(line))
        .map(|line| line.split_once(" #").map_or(line, |(code, _)| code).trim())
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replaces one text with another in a file, and returns whether that calls for a reinstall.
    fn matters(path: &str, content: &str, [from, to]: [&str; 2]) -> bool {
        assert!(content.contains(from), "{path} has no {from}");
        let manifest = Manifest::recognize(&RepoPath::new(path)).expect("a manifest");
        manifest.has_changed(Some(content.as_bytes()), content.replace(from, to).as_bytes())
    }

    #[test]
    fn dependencies_matter_but_the_projects_own_version_and_comments_do_not() {
        // In each file, 1.0 is irrelevant and 2.0 is a dependency's version.
        for (path, content) in [
            (
                "web/package.json",
                r#"{"version":"1.0","scripts":{"a":"b 1.0"},"devDependencies":{"x":"2.0"}}"#,
            ),
            (
                "package-lock.json",
                r#"{"version":"1.0","packages":{"":{"version":"1.0"},"web":{"version":"1.0"},"node_modules/x":{"version":"2.0"}}}"#,
            ),
            (
                "package-lock.json",
                r#"{"version":"1.0","dependencies":{"x":{"version":"2.0"}}}"#,
            ),
            (
                "pyproject.toml",
                "[project]\nversion='1.0'\ndependencies=['x==2.0']\n[tool.ruff]\na='1.0'",
            ),
            (
                "pyproject.toml",
                "[tool.poetry]\nversion='1.0'\n[tool.poetry.group.dev.dependencies]\nx='2.0'",
            ),
            (
                "uv.lock",
                "[[package]]\nversion='1.0'\nsource={editable='.'}\n[[package]]\nversion='2.0'",
            ),
            ("requirements/dev.txt", "# for 1.0\nversion==2.0  # since 1.0"),
            ("setup.py", "setup(\n  version='1.0',\n  install_requires=['x==2.0'])"),
            ("a.gemspec", "s.version = '1.0'\ns.add_dependency 'x', '= 2.0'"),
            ("pubspec.yaml", "version: 1.0\ndependencies:\n  x:\n    version: 2.0"),
            ("composer.json", r#"{"version":"1.0","require":{"x":"2.0"}}"#),
        ] {
            assert!(!matters(path, content, ["1.0", "1.1"]), "{content}");
            assert!(matters(path, content, ["2.0", "2.1"]), "{content}");
        }
    }

    #[test]
    fn file_that_cannot_be_parsed_matters() {
        assert!(matters("package.json", r#"{"version":"1.0"}"#, ["}", ""]));
        assert!(matters("package-lock.json", r#"{"packages":{"":1}}"#, ["1", "[]"]));
    }

    #[test]
    fn new_manifest_matters_only_if_it_has_dependencies() {
        let manifest = Manifest::recognize(&RepoPath::new("package.json")).expect("a manifest");

        assert!(!manifest.has_changed(None, br#"{"type":"module"}"#));
        assert!(manifest.has_changed(None, br#"{"dependencies":{"x":"1"}}"#));
    }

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
            assert!(Manifest::recognize(&RepoPath::new(path)).is_none(), "{path}");
        }
    }
}
