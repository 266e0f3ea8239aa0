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

    if PACKAGE_LISTS
        .iter()
        .any(|list| has_line(&source.join(list), names_local_directory))
    {
        return Some("it holds copies of the checkout's own packages");
    }
    // With Yarn's Plug'n'Play, the entry is a file such as `.pnp.cjs`, which says where each package is.
    if has_line(source, names_global_cache) {
        return Some("it names Yarn's cache by a relative path");
    }
    python::why_not_relocatable(source, relocator)
}

/// Returns whether a file has a matching line. A directory or an unreadable file has none.
fn has_line(file: &Path, is_match: fn(&str) -> bool) -> bool {
    std::fs::read_to_string(file).is_ok_and(|text| text.lines().any(is_match))
}

/// Returns whether a line names a package that was copied from a directory, as `ui@file:packages/ui` does.
fn names_local_directory(line: &str) -> bool {
    line.contains("@file:") && !line.contains(".tgz")
}

/// Returns whether a line names an archive outside the project, as `"packageLocation": "../cache/a.zip/a/"` does.
fn names_global_cache(line: &str) -> bool {
    line.contains(r#""packageLocation": "../"#) && line.contains(".zip/")
}

/// Lists the scratch worktree's manifests that these dependencies may not have been installed for. Either the checkout
/// that they're in has another version, or nothing has been installed there since it got this one.
pub(super) fn find_unmatched_manifests(
    dependencies: &[IgnoredEntry],
    manifests: &[RepoPath],
    relocator: &Relocator,
) -> Vec<RepoPath> {
    let by_checkout = group_by_checkout(dependencies, relocator);

    let mut unmatched = Vec::new();
    for manifest in manifests {
        let wanted = read_manifest(&manifest.under(&relocator.scratch));
        let is_matched = by_checkout
            .iter()
            .all(|(root, dirs)| is_installed_for(dirs, &manifest.under(root), &wanted));
        if !is_matched {
            unmatched.push(manifest.clone());
        }
    }
    unmatched
}

/// Groups dependency directories by the root of the checkout that they were installed for.
fn group_by_checkout<'a>(dependencies: &[IgnoredEntry], relocator: &'a Relocator) -> BTreeMap<&'a Path, Vec<PathBuf>> {
    let mut by_checkout: BTreeMap<&Path, Vec<PathBuf>> = BTreeMap::new();

    for dependency in dependencies {
        if let Some((root, dir)) = locate_installation(dependency, relocator) {
            by_checkout.entry(root).or_default().push(dir);
        }
    }
    by_checkout
}

/// Returns the root of the checkout that a dependency was installed for, and where its files really are.
pub(super) fn locate_installation<'a>(
    dependency: &IgnoredEntry,
    relocator: &'a Relocator,
) -> Option<(&'a Path, PathBuf)> {
    // A broken link becomes the empty path, in which no installed files will be found.
    let dir = real(&dependency.source).unwrap_or_default();
    // A link belongs to the checkout that it leads into. If it leads elsewhere, it belongs to the one that it's in.
    let (root, _) = relocator.split(&dir).or_else(|| relocator.split(&dependency.source))?;
    Some((root, dir))
}

/// Returns whether a checkout's `manifest` has the `wanted` content, and something was installed after it was written.
fn is_installed_for(dependency_dirs: &[PathBuf], manifest: &Path, wanted: &[u8]) -> bool {
    if read_manifest(manifest) != wanted {
        return false;
    }

    // If the manifest is missing, it has no time, and any installed file counts.
    let written_at = manifest.metadata().and_then(|file| file.modified()).ok();
    dependency_dirs
        .iter()
        .flat_map(|dir| list_installed_files(dir))
        .any(|(.., installed_at)| written_at.is_none_or(|written_at| installed_at >= written_at))
}

/// A checkout may not have the manifest yet. Like an empty one, that lists no dependencies.
pub(super) fn read_manifest(file: &Path) -> Vec<u8> {
    std::fs::read(file).unwrap_or_default()
}
