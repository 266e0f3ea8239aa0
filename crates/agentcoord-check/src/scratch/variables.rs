//! Keeps the environment of a command in a scratch worktree from leading to anything that a checkout uses.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use agentcoord_system::files::normalize;

use super::relocate::{Relocator, search_path};

/// The variables that say where a tool writes what it builds or installs, each with the tool's usual place.
const DESTINATIONS: [(&str, &str); 3] = [
    ("CARGO_TARGET_DIR", "target"),
    ("CARGO_BUILD_TARGET_DIR", "target"),
    ("UV_PROJECT_ENVIRONMENT", ".venv"),
];

/// What makes installers create an environment in the project, instead of using the active one or a shared one.
const FOR_SETUP: [(&str, Option<&str>); 6] = [
    ("VIRTUAL_ENV", None),
    ("CONDA_PREFIX", None),
    ("PIPENV_VENV_IN_PROJECT", Some("1")),
    ("POETRY_VIRTUALENVS_CREATE", Some("true")),
    ("POETRY_VIRTUALENVS_IN_PROJECT", Some("true")),
    // Poetry prefers an environment that it has already made for the same path.
    ("POETRY_VIRTUALENVS_PATH", Some(".venvs")),
];

/// The variables to change. Those without a value are removed.
pub(super) type Overrides = BTreeMap<OsString, Option<OsString>>;

/// Decides how to change the caller's `variables`. `python_paths` go at the end of `PYTHONPATH`.
pub(super) fn choose_overrides(
    variables: &BTreeMap<OsString, OsString>,
    relocator: &Relocator,
    python_paths: &[PathBuf],
    has_setup: bool,
) -> Overrides {
    let mut overrides = Overrides::new();
    redirect_search_paths(&mut overrides, variables, relocator, python_paths);
    redirect_destinations(&mut overrides, variables, relocator);

    // Cargo's settings file can only be overruled with a variable. This replaces any value that was chosen above.
    if has_shared_cargo_target(variables) {
        let target = relocator.scratch.join("target");
        overrides.insert("CARGO_BUILD_TARGET_DIR".into(), Some(target.into()));
    }

    // This comes last, so that `VIRTUAL_ENV` is removed even if it has been redirected.
    if has_setup {
        for (name, value) in FOR_SETUP {
            overrides.insert(name.into(), value.map(OsString::from));
        }
    }
    overrides
}

/// Makes search paths such as `PATH` lead to the scratch worktree wherever they lead to a checkout.
fn redirect_search_paths(
    overrides: &mut Overrides,
    variables: &BTreeMap<OsString, OsString>,
    relocator: &Relocator,
    python_paths: &[PathBuf],
) {
    for (name, mut paths) in relocator.relocate_search_paths(variables) {
        if name == "PYTHONPATH" {
            paths.extend(python_paths.iter().cloned());
        }
        if paths != search_path(variables, name) {
            // Joining fails if a path contains the separator. The variable is then removed, which is safer than letting
            // it lead to a checkout.
            overrides.insert(name.into(), std::env::join_paths(paths).ok());
        }
    }
}

/// Keeps tools from writing what they build or install outside the scratch worktree.
fn redirect_destinations(overrides: &mut Overrides, variables: &BTreeMap<OsString, OsString>, relocator: &Relocator) {
    let scratch = &relocator.scratch;
    // A relative path starts from the scratch worktree, where the command runs. `join` leaves an absolute one as it is.
    let is_outside = |dir: &PathBuf| !normalize(&scratch.join(dir)).starts_with(scratch);

    for (name, usual_place) in DESTINATIONS {
        if let Some(outside) = search_path(variables, name).into_iter().find(is_outside) {
            let inside = relocator
                .relocate_path(&outside)
                .unwrap_or_else(|| scratch.join(usual_place));
            overrides.insert(name.into(), Some(inside.into()));
        }
    }
}

/// Returns whether the user's Cargo settings give all projects the same target directory.
fn has_shared_cargo_target(variables: &BTreeMap<OsString, OsString>) -> bool {
    let mut homes = search_path(variables, "CARGO_HOME");
    homes.extend(search_path(variables, "HOME").iter().map(|home| home.join(".cargo")));
    homes.iter().any(|home| sets_target_dir(&home.join("config.toml")))
}

/// A file that's missing or invalid sets nothing.
fn sets_target_dir(cargo_config: &Path) -> bool {
    let Ok(text) = std::fs::read_to_string(cargo_config) else {
        return false;
    };
    let Ok(config) = text.parse::<toml::Table>() else {
        return false;
    };
    config
        .get("build")
        .is_some_and(|build| build.get("target-dir").is_some())
}
