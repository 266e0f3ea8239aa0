//! Finds the ways in which a Python environment can lead back to a checkout.
//!
//! There are two. An editable install (`pip install -e .`) imports straight from the checkout. A regular install
//! (`pip install .`) leaves a snapshot of the checkout's code in the environment. Either way, a check would test that
//! code instead of the scratch worktree's.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agentcoord_git::{Git, Interrupt};
use url::Url;
use walkdir::WalkDir;

use super::relocate::{Relocator, search_path};

/// How far to look for environments inside a linked directory, such as `.pixi/envs/default`.
const MAX_SEARCH_DEPTH: usize = 2;
const MAX_SEARCHED_ENTRIES: usize = 200;
const INTERPRETER_LIMIT: Duration = Duration::from_secs(10);

/// Returns whether a directory is a virtual environment.
pub(super) fn is_virtual_env(dir: &Path) -> bool {
    dir.join("pyvenv.cfg").is_file()
}

/// Explains why a copy of a virtual environment would still run a checkout's code, if it would.
pub(super) fn why_not_relocatable(venv: &Path, relocator: &Relocator) -> Option<&'static str> {
    let packages = site_packages(venv);

    // In any other layout, putting the project's root on `PYTHONPATH` overrides the installed copy.
    if installed_snapshots(&packages, relocator)
        .iter()
        .any(|project| project.join("src").is_dir())
    {
        return Some("it has an installed copy of the project, which would be tested instead of the sources");
    }

    // On Windows, the programs in `Scripts` have the original interpreter's path compiled in.
    if venv.join("Scripts").is_dir() && !editable_paths(&packages, relocator).is_empty() {
        return Some("its launchers point to an editable install of the checkout");
    }
    None
}

/// Lists the directories to put on `PYTHONPATH`, so that the scratch worktree's code overrides what's installed from a
/// checkout. That covers the environments that aren't copied and relocated: active ones, and those in `provided`
/// directories that are only linked.
pub(super) fn shadow_installs<'a>(
    variables: &BTreeMap<OsString, OsString>,
    provided: impl Iterator<Item = &'a Path>,
    relocator: &Relocator,
) -> Vec<PathBuf> {
    let packages = list_package_dirs(variables, provided, &relocator.scratch);

    let import_root = |project: PathBuf| {
        if project.join("src").is_dir() {
            project.join("src")
        } else {
            project
        }
    };
    let mut paths = editable_paths(&packages, relocator);
    paths.extend(installed_snapshots(&packages, relocator).into_iter().map(import_root));
    paths.sort();
    paths.dedup();
    paths
}

/// Lists the `site-packages` directories of every environment that a check might use.
fn list_package_dirs<'a>(
    variables: &BTreeMap<OsString, OsString>,
    provided: impl Iterator<Item = &'a Path>,
    project: &Path,
) -> Vec<PathBuf> {
    // A prefix is the root of an environment, which contains `bin` and `lib`.
    let mut prefixes = search_path(variables, "VIRTUAL_ENV");
    prefixes.extend(search_path(variables, "CONDA_PREFIX"));
    for bin in search_path(variables, "PATH") {
        prefixes.extend(bin.parent().map(Path::to_owned));
    }
    prefixes.extend(provided.flat_map(find_environments));

    // A version manager's shim is too slow to ask, so we look in every place that it could name instead.
    let managed = list_managed_versions(variables);
    let mut packages = if managed.is_empty() {
        ask_interpreter(project)
    } else {
        list_user_sites(variables)
    };
    packages.extend(prefixes.iter().chain(&managed).flat_map(|prefix| site_packages(prefix)));
    packages
}

/// Finds the virtual environments and Conda environments at or just below a directory.
fn find_environments(dir: &Path) -> Vec<PathBuf> {
    let is_environment = |dir: &Path| is_virtual_env(dir) || dir.join("conda-meta").is_dir();
    if is_environment(dir) {
        return vec![dir.to_owned()];
    }

    let below = WalkDir::new(dir)
        .max_depth(MAX_SEARCH_DEPTH)
        .into_iter()
        .take(MAX_SEARCHED_ENTRIES)
        .flatten();
    below
        .map(walkdir::DirEntry::into_path)
        .filter(|dir| is_environment(dir))
        .collect()
}

/// Lists the installations of pyenv, asdf or mise, if `python` is one of their shims. Starting a shim to ask which one
/// it stands for takes a long time, and every other landing would wait for it.
fn list_managed_versions(variables: &BTreeMap<OsString, OsString>) -> Vec<PathBuf> {
    let dirs = search_path(variables, "PATH");
    let Some(bin) = dirs.iter().find(|dir| dir.join("python").exists()) else {
        return Vec::new();
    };
    let root = match bin.parent() {
        Some(root) if bin.ends_with("shims") => root,
        _ => return Vec::new(),
    };

    children(&root.join("versions"))
        .chain(children(&root.join("installs/python")))
        .collect()
}

/// Lists the directories that `pip install --user` writes to.
fn list_user_sites(variables: &BTreeMap<OsString, OsString>) -> Vec<PathBuf> {
    let mut bases = search_path(variables, "PYTHONUSERBASE");
    for home in search_path(variables, "HOME") {
        bases.push(home.join(".local"));
        bases.extend(children(&home.join("Library/Python")));
    }
    bases.iter().flat_map(|base| site_packages(base)).collect()
}

/// Behind a wrapper script or a link, only the interpreter knows where its packages are.
fn ask_interpreter(project: &Path) -> Vec<PathBuf> {
    const SCRIPT: &str = "import site; print(*site.getsitepackages(), site.getusersitepackages(), sep='\\n')";

    // Without a working interpreter, there's nothing to override.
    let ask = |python| {
        Git::at(project)
            .tool(python, ["-B", "-c", SCRIPT])
            .until(&Interrupt::after(INTERPRETER_LIMIT))
            .text()
            .ok()
    };
    let output = ask("python").or_else(|| ask("python3")).unwrap_or_default();
    output.lines().map(PathBuf::from).collect()
}

/// Lists the scratch worktree's counterparts of the directories that non-editable installs were made from.
fn installed_snapshots(packages: &[PathBuf], relocator: &Relocator) -> Vec<PathBuf> {
    packages
        .iter()
        .flat_map(|dir| children(dir))
        .filter_map(|dist_info| find_snapshot_source(&dist_info))
        .filter_map(|source| relocator.relocate_path(&source))
        .filter(|source| source.is_dir())
        .collect()
}

/// Returns the local path that a package was installed from, unless the install is editable. Packages from an index
/// have no `direct_url.json`.
fn find_snapshot_source(dist_info: &Path) -> Option<PathBuf> {
    let json = std::fs::read(dist_info.join("direct_url.json")).ok()?;
    let origin: serde_json::Value = serde_json::from_slice(&json).ok()?;
    if origin["dir_info"]["editable"] == true {
        return None;
    }
    Url::parse(origin["url"].as_str()?).ok()?.to_file_path().ok()
}

/// Lists the relocated directories that editable installs import from.
fn editable_paths(packages: &[PathBuf], relocator: &Relocator) -> Vec<PathBuf> {
    let mut paths = Vec::new();

    for file in packages.iter().flat_map(|dir| children(dir)) {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        // Python can't use a file that we can't read.
        let text = || std::fs::read_to_string(&file).unwrap_or_default();

        if name.ends_with(".pth") {
            paths.extend(relocate_path_file(&text(), relocator));
        } else if name.contains("editable") && name.ends_with(".py") {
            paths.extend(relocate_import_hook(&text(), relocator));
        }
    }
    paths
}

/// Lists the relocated directories in a `.pth` file, in which each line names a directory to import from.
fn relocate_path_file(text: &str, relocator: &Relocator) -> Vec<PathBuf> {
    let dirs = text.lines().map(|line| Path::new(line.trim()));
    dirs.filter_map(|dir| relocator.relocate_path(dir)).collect()
}

/// Lists the relocated directories that contain the packages of an import hook. For example,
/// `MAPPING = {'app': '/checkout/src/app'}` gives the scratch worktree's `src`.
fn relocate_import_hook(source: &str, relocator: &Relocator) -> Vec<PathBuf> {
    let lines = source.lines().filter(|line| !line.starts_with("NAMESPACES"));
    // There's no need to parse Python, because only the pieces that are paths into a checkout can be relocated.
    let pieces = lines.flat_map(|line| line.split(['\'', '"']));
    let parents = pieces.filter_map(|piece| Path::new(piece).parent());
    parents.filter_map(|dir| relocator.relocate_path(dir)).collect()
}

/// Lists an environment's package directories, such as `lib/python3.13/site-packages`, or `Lib/site-packages` on
/// Windows.
pub(super) fn site_packages(prefix: &Path) -> Vec<PathBuf> {
    let is_python = |dir: &PathBuf| {
        dir.file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with("py"))
    };
    let libraries = children(&prefix.join("lib"))
        .filter(is_python)
        .chain([prefix.join("Lib")]);
    libraries
        .flat_map(|dir| [dir.join("site-packages"), dir.join("dist-packages")])
        .filter(|dir| dir.is_dir())
        .collect()
}

/// Python can't import from a directory that we can't read, so such a directory counts as empty.
pub(super) fn children(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    std::fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
}
