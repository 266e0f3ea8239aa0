//! The project's check: the command that runs its tests. `init` finds it in the files of the project, and writes it into the
//! settings of the repository.

use std::path::Path;

use agentcoord::settings::keys::{CHECK, SETUP};
use agentcoord::settings::{Key, REPOSITORY_FILE};

use super::toml;

/// All checks that can be found. [`written`] knows by them whether a person has changed the line.
const CHECKS: [&str; 10] = [
    "make check",
    "make test",
    "npm test",
    "pnpm test",
    "yarn test",
    "bun run test",
    "cargo test",
    "python3 -m pytest",
    "uv run pytest",
    "poetry run pytest",
];

/// What explains the line in the settings.
const ABOUT: &str = "# `agentcoord try` runs this on the changes of one agent alone.\n";

const ABOUT_SETUP: &str = "# Installs the dependencies in the scratch worktree, before the check runs there.\n";

/// The names under which `make` looks for its file, in its order.
const MAKEFILES: [&str; 3] = ["GNUmakefile", "makefile", "Makefile"];

/// The lock files of package managers, and how each runs the tests.
const MANAGERS: [(&str, &str); 4] = [
    ("pnpm-lock.yaml", "pnpm test"),
    ("yarn.lock", "yarn test"),
    ("bun.lock", "bun run test"),
    ("bun.lockb", "bun run test"),
];

/// The files that configure pytest.
const PYTEST: [&str; 4] = ["pyproject.toml", "tox.ini", "setup.cfg", "pytest.ini"];

/// The test script of a new `package.json`, which always fails.
const NO_TEST: &str = "no test specified";

/// Returns the project's check. A Makefile comes first, because it often runs the other ones.
pub(in crate::commands) fn find(root: &Path) -> Option<&'static str> {
    let by_make = || {
        let makefile = MAKEFILES
            .iter()
            .map(|name| read(root, name))
            .find(|text| !text.is_empty())?;
        let has = |target: &str| makefile.lines().any(|line| targets(line).any(|name| name == target));
        has("check")
            .then_some("make check")
            .or_else(|| has("test").then_some("make test"))
    };
    let by_package = || {
        let package: serde_json::Value = serde_json::from_str(&read(root, "package.json")).ok()?;
        package["scripts"]["test"]
            .as_str()
            .filter(|test| !test.is_empty() && !test.contains(NO_TEST))?;
        let manager = MANAGERS.iter().find(|(lock, _)| root.join(lock).exists());
        Some(manager.map_or("npm test", |(_, check)| check))
    };
    let by_cargo = || root.join("Cargo.toml").exists().then_some("cargo test");
    let by_pytest = || {
        let runners = [("uv.lock", "uv run pytest"), ("poetry.lock", "poetry run pytest")];
        let runner = runners.into_iter().find(|(lockfile, _)| root.join(lockfile).exists());
        let uses_pytest = PYTEST.iter().any(|name| read(root, name).contains("pytest"));
        uses_pytest.then_some(runner.map_or("python3 -m pytest", |(_, check)| check))
    };
    by_make().or_else(by_package).or_else(by_cargo).or_else(by_pytest)
}

/// Returns the targets of a rule of `make`; none for a command or a variable.
fn targets(line: &str) -> impl Iterator<Item = &str> {
    let rule = line.split_once(':').filter(|(names, rest)| {
        !line.starts_with('\t') && !names.contains(['=', '#']) && !rest.trim_start_matches(':').starts_with('=')
    });
    rule.map_or("", |(names, _)| names).split_whitespace()
}

/// Returns the text of a file; one that cannot be read is as good as an empty one.
fn read(root: &Path, name: &str) -> String {
    let bytes = agentcoord::read_named("project", &root.join(name)).unwrap_or_default();
    String::from_utf8(bytes).unwrap_or_default()
}

/// Returns the commands that `init` has written into the settings, if their lines are unchanged.
pub(super) fn written(root: &Path) -> Vec<(Key, String)> {
    let settings = read(root, REPOSITORY_FILE);
    let checks = CHECKS.into_iter().map(|check| (CHECK, check.to_owned()));
    let setup = agentcoord_land::suggest_setup(root).map(|setup| (SETUP, setup));
    checks
        .chain(setup)
        .filter(|(key, command)| settings.contains(&lines(*key, command)))
        .collect()
}

fn lines(key: Key, command: &str) -> String {
    format!(
        "{}{key} = \"{command}\"\n",
        if key == SETUP { ABOUT_SETUP } else { ABOUT }
    )
}

/// Returns the settings with a command added, unless they already have that key. The line comes first, because a key
/// below a section would belong to it.
///
/// # Errors
/// What is wrong with the file.
pub(super) fn add(text: Option<&str>, key: Key, command: &str) -> Result<String, String> {
    let text = text.unwrap_or_default();
    let has_one = toml::parse(text)?.contains_key(key.name);
    Ok(if has_one {
        text.to_owned()
    } else {
        lines(key, command) + text
    })
}

/// Returns the settings without a command; none when nothing is left of the file.
pub(super) fn remove(text: &str, key: Key, command: &str) -> Option<String> {
    Some(text.replacen(&lines(key, command), "", 1)).filter(|left| !left.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_is_the_one_that_the_project_names_first() {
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
            (&[("pyproject.toml", "[project]")], None),
        ] {
            let root = tempfile::tempdir().expect("a directory");
            for (name, text) in files {
                std::fs::write(root.path().join(name), text).expect("a file");
            }
            assert_eq!(find(root.path()), check, "{files:?}");
            assert!(
                check.is_none_or(|check| CHECKS.contains(&check)),
                "it can be removed again"
            );
        }
    }

    #[test]
    fn settings_are_the_same_after_the_check_was_added_and_removed() {
        for text in [
            "output = \"json\" # mine\n",
            "# first\n\n[hooks]\nmode = \"warn\"",
            "\r\noutput = \"json\"\r\n",
        ] {
            let added = add(Some(text), CHECK, "make test").expect("good settings");
            assert_eq!(
                toml::parse(&added).expect("good settings")[CHECK.name].as_str(),
                Some("make test")
            );
            assert_eq!(
                add(Some(&added), CHECK, "cargo test").as_ref(),
                Ok(&added),
                "a check that is there stays"
            );
            assert_eq!(remove(&added, CHECK, "make test").as_deref(), Some(text));
        }
        assert_eq!(
            remove(&add(None, CHECK, "make test").expect("a new file"), CHECK, "make test"),
            None
        );
    }
}
