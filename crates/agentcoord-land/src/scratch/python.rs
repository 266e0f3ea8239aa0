//! Finds the ways in which a Python environment can lead back to a checkout.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::relocate::{Relocator, search_path};

/// Returns whether a directory is a virtual environment.
pub(super) fn is_virtual_env(dir: &Path) -> bool {
    dir.join("pyvenv.cfg").is_file()
}

/// Explains why a copy of a virtual environment would still run a checkout's code, if it would.
pub(super) fn why_not_relocatable(venv: &Path, relocator: &Relocator) -> Option<&'static str> {
    if has_installed_snapshot(venv, relocator) {
        return Some("it has an installed copy of the project, which would be tested instead of the sources");
    }

    // On Windows, the programs in `Scripts` have the original interpreter's path compiled in.
    let has_launchers = venv.join("Scripts").is_dir();
    (has_launchers && !editable_paths(venv, relocator).is_empty())
        .then_some("its launchers lead to an editable install of the checkout")
}

/// Returns whether an environment has a non-editable install of a project whose sources are under `src/`. In any
/// other layout, the sources in the working directory take precedence.
pub(super) fn has_installed_snapshot(venv: &Path, relocator: &Relocator) -> bool {
    let is_snapshot = |dist_info: PathBuf| {
        let json = std::fs::read(dist_info.join("direct_url.json")).ok()?;
        let origin: serde_json::Value = serde_json::from_slice(&json).ok()?;
        let source = PathBuf::from(origin["url"].as_str()?.strip_prefix("file://")?.replace("%20", " "));

        let is_ours = source.starts_with(&relocator.scratch) || relocator.split(&source).is_some();
        Some(is_ours && origin["dir_info"]["editable"] != true && source.join("src").is_dir())
    };
    site_packages(venv).iter().flat_map(|dir| children(dir)).any(|entry| is_snapshot(entry) == Some(true))
}

/// Lists the scratch worktree's counterparts of the editable installs in active environments that aren't in a checkout,
/// and so aren't copied. Putting them on `PYTHONPATH` overrides those installs.
pub(super) fn shadow_editable_installs(
    variables: &BTreeMap<OsString, OsString>,
    relocator: &Relocator,
) -> Vec<PathBuf> {
    let mut prefixes = [search_path(variables, "VIRTUAL_ENV"), search_path(variables, "CONDA_PREFIX")].concat();
    prefixes.extend(search_path(variables, "PATH").iter().filter_map(|bin| bin.parent().map(Path::to_owned)));
    prefixes.retain(|prefix| prefix.is_absolute() && relocator.split(prefix).is_none());

    let mut paths: Vec<PathBuf> = prefixes.iter().flat_map(|prefix| editable_paths(prefix, relocator)).collect();
    paths.sort();
    paths.dedup();
    paths
}

/// Lists the relocated directories that an environment's editable installs import from.
fn editable_paths(prefix: &Path, relocator: &Relocator) -> Vec<PathBuf> {
    let mut paths = Vec::new();

    for file in site_packages(prefix).iter().flat_map(|dir| children(dir)) {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let text = || std::fs::read_to_string(&file).unwrap_or_default();

        if name.ends_with(".pth") {
            paths.extend(text().lines().filter_map(|line| relocator.relocate_path(Path::new(line.trim()))));
        } else if name.contains("editable") && name.ends_with(".py") {
            // An import hook, which maps each package to its directory in a string literal.
            let text = text();
            let mapping = text.lines().filter(|line| !line.starts_with("NAMESPACES"));
            let packages = mapping.flat_map(|line| line.split(['\'', '"'])).map(Path::new);
            paths.extend(packages.filter_map(|package| relocator.relocate_path(package.parent()?)));
        }
    }
    paths
}

fn site_packages(prefix: &Path) -> Vec<PathBuf> {
    let is_python = |dir: &PathBuf| dir.file_name().is_some_and(|name| name.to_string_lossy().starts_with("py"));
    let libraries = children(&prefix.join("lib")).filter(is_python).chain([prefix.join("Lib")]);
    libraries
        .flat_map(|dir| [dir.join("site-packages"), dir.join("dist-packages")])
        .filter(|dir| dir.is_dir())
        .collect()
}

/// Python can't import from a directory that we can't read, so such a directory counts as empty.
fn children(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}
