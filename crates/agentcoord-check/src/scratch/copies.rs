//! Tells whether a copy of a checkout's dependencies would do for the tree that's being checked.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use agentcoord_git::RepoPath;
use agentcoord_system::files::real;

use super::ignored::IgnoredEntry;
use super::installation::list_installed_files;
use super::python;
use super::relocate::Relocator;

/// The files in `node_modules` in which pnpm and Yarn say where each package came from.
const PACKAGE_LISTS: [&str; 3] = [".pnpm/lock.yaml", ".yarn-integrity", ".yarn-state.yml"];

/// Explains why a copy of a dependency directory would be broken, or would still run a checkout's code.
pub(super) fn why_not_relocatable(dependency: &IgnoredEntry, relocator: &Relocator) -> Option<&'static str> {
    let source = &dependency.source;
    let has_line = |file: &Path, is_wanted: fn(&str) -> bool| {
        std::fs::read_to_string(file).is_ok_and(|text| text.lines().any(is_wanted))
    };
    let is_local_directory = |line: &str| line.contains("@file:") && !line.contains(".tgz");
    let is_in_global_cache = |line: &str| line.contains(r#""packageLocation": "../"#) && line.contains(".zip/");

    let mut lists = PACKAGE_LISTS.iter().map(|list| source.join(list));
    if lists.any(|list| has_line(&list, is_local_directory)) {
        Some("it holds copies of the checkout's own packages")
    } else if has_line(source, is_in_global_cache) {
        Some("it names Yarn's cache by a relative path")
    } else {
        python::why_not_relocatable(source, relocator)
    }
}

/// Lists the scratch worktree's manifests that these dependencies may not have been installed for. Either the checkout
/// that they're in has another version, or nothing has been installed there since it got this one.
pub(super) fn find_unmatched_manifests(
    dependencies: &[IgnoredEntry],
    manifests: &[RepoPath],
    relocator: &Relocator,
) -> Vec<RepoPath> {
    // A link may lead to another checkout's dependencies.
    let mut by_checkout: BTreeMap<&Path, Vec<PathBuf>> = BTreeMap::new();
    for dependency in dependencies {
        // A broken link has nothing installed behind it, and neither has the empty path.
        let dir = real(&dependency.source).unwrap_or_default();
        if let Some((root, _)) = relocator.split(&dir).or_else(|| relocator.split(&dependency.source)) {
            by_checkout.entry(root).or_default().push(dir);
        }
    }

    let mut unmatched = manifests.to_vec();
    unmatched.retain(|manifest| {
        let wanted = read_manifest(&manifest.under(&relocator.scratch));
        by_checkout
            .iter()
            .any(|(root, dirs)| !is_installed_for(dirs, &manifest.under(root), &wanted))
    });
    unmatched
}

/// Returns whether a checkout's `manifest` has the `wanted` content, and something was installed after it was written.
fn is_installed_for(dependency_dirs: &[PathBuf], manifest: &Path, wanted: &[u8]) -> bool {
    if read_manifest(manifest) != wanted {
        return false;
    }

    let written_at = manifest.metadata().and_then(|file| file.modified()).ok();
    dependency_dirs
        .iter()
        .flat_map(|dir| list_installed_files(dir))
        .any(|(.., installed_at)| written_at.is_none_or(|written_at| installed_at >= written_at))
}

/// A checkout may not have the manifest yet. Like an empty one, that lists no dependencies.
fn read_manifest(file: &Path) -> Vec<u8> {
    std::fs::read(file).unwrap_or_default()
}
