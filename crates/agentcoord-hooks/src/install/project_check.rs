//! Detects the project's check, which is the command that runs its tests, so that it can be added to the settings.

use std::path::Path;

use agentcoord::settings::keys::{CHECK, SETUP, SETUP_INPUTS};
use agentcoord::settings::{Key, Origin, REPOSITORY_FILE, Settings};

use super::edit::CommandSetting;
use super::project_setup::{detect_setup, is_detected_input, is_detected_setup, read_or_empty};

/// Every check that can be detected. Any other value in the settings was written by a person, and is never removed.
const KNOWN_CHECKS: [&str; 12] = [
    "make check",
    "make test",
    "npm test",
    "pnpm test",
    "yarn test",
    "bun run test",
    "cargo test",
    "python3 -m pytest",
    ".venv/bin/python -m pytest",
    "venv/bin/python -m pytest",
    "uv run pytest",
    "poetry run pytest",
];

/// The file names that `make` tries, in order.
const MAKEFILES: [&str; 3] = ["GNUmakefile", "makefile", "Makefile"];

/// The lockfiles of JavaScript package managers other than npm, with the command that runs the tests.
const JAVASCRIPT_RUNNERS: [(&str, &str); 4] = [
    ("pnpm-lock.yaml", "pnpm test"),
    ("yarn.lock", "yarn test"),
    ("bun.lock", "bun run test"),
    ("bun.lockb", "bun run test"),
];

/// The lockfiles of Python package managers and the usual virtual environments, with the command that runs the tests.
const PYTHON_RUNNERS: [(&str, &str); 4] = [
    ("uv.lock", "uv run pytest"),
    ("poetry.lock", "poetry run pytest"),
    (".venv/bin/python", ".venv/bin/python -m pytest"),
    ("venv/bin/python", "venv/bin/python -m pytest"),
];

const PYTEST_CONFIG_FILES: [&str; 4] = ["pyproject.toml", "tox.ini", "setup.cfg", "pytest.ini"];

/// Identifies the test script in a new `package.json`, which always fails.
const NPM_PLACEHOLDER_TEST: &str = "no test specified";

/// A value for `check`, `setup` or `setup_inputs`. The names in a list are separated by spaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProjectCommand {
    pub(super) key: Key,
    pub(super) line: String,
}

impl ProjectCommand {
    fn new(key: Key, line: impl Into<String>) -> Self {
        Self { key, line: line.into() }
    }

    /// Returns whether `init` could have proposed this, for the project as it is now or as it once was.
    pub(super) fn is_generated(&self) -> bool {
        match self.key {
            SETUP => is_detected_setup(&self.line),
            SETUP_INPUTS => self.line.split(' ').all(is_detected_input),
            _ => KNOWN_CHECKS.contains(&self.line.as_str()),
        }
    }
}

/// Proposes a check and a setup command for the repository's settings.
///
/// It leaves out any that the user has set for themselves, because the repository's value would replace theirs.
pub fn propose_commands(settings: &Settings, root: &Path) -> Vec<ProjectCommand> {
    let check = detect_check(root);
    // This counts a check that hasn't been approved yet.
    let is_check_set = settings.setting(CHECK).is_some_and(|setting| setting.value.is_some());

    let mut commands = Vec::new();
    // A setup command is only of use before a check.
    if let Some(setup) = detect_setup(root).filter(|_| check.is_some() || is_check_set) {
        // Another command may read other files.
        let existing = settings.setting(SETUP).and_then(|setting| setting.value.as_ref());
        if !setup.inputs.is_empty() && existing.is_none_or(|existing| *existing == setup.command) {
            commands.push(ProjectCommand::new(SETUP_INPUTS, setup.inputs.join(" ")));
        }
        commands.push(ProjectCommand::new(SETUP, setup.command));
    }
    commands.extend(check.map(|check| ProjectCommand::new(CHECK, check)));

    commands.retain(|command| !is_set_by_user(settings, command.key));
    commands
}

fn is_set_by_user(settings: &Settings, key: Key) -> bool {
    let setting = settings.setting(key);
    setting.is_some_and(|setting| matches!(setting.origin, Origin::Environment(_) | Origin::User(_)))
}

/// Lists the settings in the repository that `init` could have added, with their current values.
pub(super) fn find_installed_commands(root: &Path) -> Vec<ProjectCommand> {
    // An invalid file has no settings that we could recognise.
    let settings: toml_edit::DocumentMut = read_or_empty(root, REPOSITORY_FILE).parse().unwrap_or_default();
    let find = |key: Key| Some(ProjectCommand::new(key, CommandSetting::read(&settings, key)?));

    [CHECK, SETUP, SETUP_INPUTS].into_iter().filter_map(find).collect()
}

/// Works out how the project at `root` runs its tests.
pub fn detect_check(root: &Path) -> Option<&'static str> {
    // A Makefile comes first, because it often runs the others.
    detect_make(root)
        .or_else(|| detect_package_script(root))
        .or_else(|| detect_cargo(root))
        .or_else(|| detect_pytest(root))
}

fn detect_make(root: &Path) -> Option<&'static str> {
    let makefile = MAKEFILES
        .iter()
        .map(|name| read_or_empty(root, name))
        .find(|text| !text.is_empty())?;
    let targets: Vec<&str> = makefile.lines().flat_map(parse_make_targets).collect();

    if targets.contains(&"check") {
        Some("make check")
    } else if targets.contains(&"test") {
        Some("make test")
    } else {
        None
    }
}

/// Returns the targets that a line of a Makefile defines. Recipes, comments and assignments define none.
fn parse_make_targets(line: &str) -> Vec<&str> {
    let Some((targets, rest)) = line.split_once(':') else {
        return Vec::new();
    };

    let is_recipe = line.starts_with('\t');
    let is_assignment = targets.contains('=') || rest.trim_start_matches(':').starts_with('=');
    if is_recipe || is_assignment || targets.contains('#') {
        return Vec::new();
    }
    targets.split_whitespace().collect()
}

fn detect_package_script(root: &Path) -> Option<&'static str> {
    // A missing or invalid file has no test script.
    let package: serde_json::Value = serde_json::from_str(&read_or_empty(root, "package.json")).ok()?;
    let script = package["scripts"]["test"].as_str()?;
    if script.is_empty() || script.contains(NPM_PLACEHOLDER_TEST) {
        return None;
    }

    Some(find_runner(root, &JAVASCRIPT_RUNNERS).unwrap_or("npm test"))
}

fn detect_cargo(root: &Path) -> Option<&'static str> {
    root.join("Cargo.toml").exists().then_some("cargo test")
}

fn detect_pytest(root: &Path) -> Option<&'static str> {
    let uses_pytest = PYTEST_CONFIG_FILES
        .iter()
        .any(|name| read_or_empty(root, name).contains("pytest"));

    uses_pytest.then(|| find_runner(root, &PYTHON_RUNNERS).unwrap_or("python3 -m pytest"))
}

/// Returns the test command of the first package manager whose lockfile exists.
fn find_runner(root: &Path, runners: &[(&str, &'static str)]) -> Option<&'static str> {
    let (_, command) = runners.iter().find(|(lockfile, _)| root.join(lockfile).exists())?;
    Some(command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_is_detected_from_the_projects_files() {
        let makefile = "# test: x\ntest := 1\nall: test\n\techo check:\n";
        let script = r#"{"scripts": {"test": "vitest"}}"#;

        for (files, check) in [
            (&[][..], None),
            (&[("Makefile", makefile)], None),
            (
                &[("Makefile", "lint test: all\n\ttrue\n"), ("Cargo.toml", "")],
                Some("make test"),
            ),
            (
                &[("Makefile", "test::\ncheck : test\n"), ("package.json", script)],
                Some("make check"),
            ),
            (
                &[("Makefile", makefile), ("package.json", script), ("Cargo.toml", "")],
                Some("npm test"),
            ),
            (&[("package.json", script), ("pnpm-lock.yaml", "")], Some("pnpm test")),
            (&[("package.json", script), ("yarn.lock", "")], Some("yarn test")),
            (&[("package.json", script), ("bun.lockb", "")], Some("bun run test")),
            (
                &[(
                    "package.json",
                    r#"{"scripts": {"test": "echo \"Error: no test specified\" && exit 1"}}"#,
                )],
                None,
            ),
            (
                &[("package.json", "{"), ("Cargo.toml", ""), ("tox.ini", "[pytest]")],
                Some("cargo test"),
            ),
            (
                &[("pyproject.toml", "[tool.pytest.ini_options]")],
                Some("python3 -m pytest"),
            ),
            (&[("pyproject.toml", "pytest"), ("uv.lock", "")], Some("uv run pytest")),
            (
                &[("pyproject.toml", "pytest"), (".venv/bin/python", "")],
                Some(".venv/bin/python -m pytest"),
            ),
            (&[("pyproject.toml", "[project]")], None),
        ] {
            let root = tempfile::tempdir().expect("a directory");
            for (name, text) in files {
                let file = root.path().join(name);
                std::fs::create_dir_all(file.parent().expect("a parent")).expect("a directory");
                std::fs::write(file, text).expect("a file");
            }

            assert_eq!(detect_check(root.path()), check, "{files:?}");
            assert!(
                check.is_none_or(|check| KNOWN_CHECKS.contains(&check)),
                "it can be removed again"
            );
        }
    }
}
