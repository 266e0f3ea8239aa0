//! Tells whether a checkout's dependencies are known to be wrong for a landing, so that a check would prove nothing.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, SystemTime};

use agentcoord_git::{Checkout, CommitId, RepoPath};
use serde_json::Value;

use super::copies::{locate_installation, read_manifest};
use super::ignored::IgnoredEntry;
use super::installation::list_installed_files;
use super::python::{children, is_virtual_env, site_packages};
use super::relocate::Relocator;
use crate::error::Result;
use crate::manifest::Ecosystem;

/// Most package managers write their lockfile just after the packages.
const LOCKFILE_DELAY: Duration = Duration::from_secs(5);
/// This is the last file that npm writes, so its installations need no such allowance.
const NPM_RECEIPT: &str = ".package-lock.json";

/// Lists the scratch worktree's `manifests` that a dependency directory should follow, but doesn't. Either its checkout
/// asks for other packages, or the landing on `base` changes them and nothing has been installed since.
pub(super) fn list_uninstalled_manifests(
    checkout: &Checkout,
    relocator: &Relocator,
    dependency: &IgnoredEntry,
    manifests: &[RepoPath],
    base: &CommitId,
) -> Result<Vec<RepoPath>> {
    let Some((root, dir)) = locate_installation(dependency, relocator) else {
        return Ok(Vec::new());
    };

    let mut different = Vec::new();
    let mut changed = Vec::new();
    for manifest in manifests.iter().filter(|path| is_installed_in(dependency, path)) {
        let wanted = read_manifest(&manifest.under(&relocator.scratch));
        let before = checkout.git.read_file(base, manifest)?.unwrap_or_default();
        if Ecosystem::of_manifest(manifest) == Some(Ecosystem::Pip) && has_requirements(&dir, &before, &wanted) {
            continue;
        }

        if manifest.file_name() == "package-lock.json" && !has_locked_packages(&dir, &before, &wanted) {
            different.push(manifest.clone());
            continue;
        }

        let wanted = extract_dependencies(manifest, &wanted);
        if extract_dependencies(manifest, &read_manifest(&manifest.under(root))) != wanted {
            different.push(manifest.clone());
        } else if extract_dependencies(manifest, &before) != wanted {
            changed.push(manifest.clone());
        }
    }

    // The earliest counts, because a manifest is often edited again for other reasons after its lockfile.
    let written_at = changed.iter().filter_map(|path| read_modified(&path.under(root))).min();
    if written_at.is_some_and(|time| !is_installed_since(&dir, time)) {
        different.extend(changed);
    }
    Ok(different)
}

/// Returns whether this is where a manifest's packages go, unlike those of an example or of another language.
fn is_installed_in(dependency: &IgnoredEntry, manifest: &RepoPath) -> bool {
    let project = manifest.parent().unwrap_or_default();
    let name = match Ecosystem::of_manifest(manifest) {
        // A workspace's packages are mostly installed at its root, where its lockfile changes too.
        Some(Ecosystem::Node) if manifest.file_name() == "package.json" && manifest.parent().is_some() => return false,
        Some(Ecosystem::Node) => "node_modules",
        Some(Ecosystem::Php) => "vendor",
        Some(Ecosystem::Ruby) => "vendor/bundle",
        Some(Ecosystem::Elixir) => "deps",
        Some(Ecosystem::CocoaPods) => "Pods",
        Some(Ecosystem::Python | Ecosystem::Pip) => {
            let parent = dependency.path.parent().unwrap_or_default();
            let is_beside = project == parent || project == parent.join("requirements");
            return is_beside && is_virtual_env(&dependency.source);
        }
        _ => return false,
    };
    dependency.path == project.join(name)
}

/// Reduces a manifest to what determines the packages, so that a change to a script or a linter's settings is no change.
fn extract_dependencies(manifest: &RepoPath, content: &[u8]) -> Vec<Value> {
    let text = String::from_utf8_lossy(content);
    // A checkout may have other line endings than git.
    let list_lines = || text.lines().map(Value::from).collect::<Vec<_>>();
    let parsed = match manifest.file_name().as_str() {
        "package.json" | "composer.json" => serde_json::from_str(&text).ok(),
        "pyproject.toml" => toml::from_str(&text).ok(),
        "package-lock.json" | "uv.lock" => return list_locked_packages(&text).unwrap_or_else(list_lines),
        // These are programs, or have a lockfile that changes with them.
        "setup.py" | "Gemfile" | "Podfile" | "pnpm-workspace.yaml" => None,
        name if name.ends_with(".gemspec") => None,
        _ => return list_lines(),
    };

    let mut lists = Vec::new();
    let mut pending: Vec<Value> = parsed.into_iter().collect();
    while let Some(value) = pending.pop() {
        let Value::Object(table) = value else { continue };
        for (key, value) in table {
            if key.to_lowercase().contains("dependenc") || key == "require" || key == "require-dev" {
                lists.push(value);
            } else if key != "scripts" {
                pending.push(value);
            }
        }
    }
    lists
}

/// Lists the packages in a lockfile of npm or uv, apart from the project's own, whose versions change with each release.
fn list_locked_packages(text: &str) -> Option<Vec<Value>> {
    if let Ok(lock) = serde_json::from_str::<Value>(text) {
        let mut packages = lock["packages"].as_object()?.clone();
        packages.retain(|path, _| path.contains("node_modules/"));
        return Some(vec![Value::Object(packages)]);
    }

    let lock: Value = toml::from_str(text).ok()?;
    let mut packages = lock["package"].as_array()?.clone();
    for package in &mut packages {
        if package["source"]["editable"].is_string() || package["source"]["virtual"].is_string() {
            package["version"] = Value::Null;
        }
    }
    Some(packages)
}

fn is_installed_since(dir: &Path, time: SystemTime) -> bool {
    let delay = if dir.join(NPM_RECEIPT).exists() {
        Duration::ZERO
    } else {
        LOCKFILE_DELAY
    };

    // Removing a Python package writes no file.
    let removals = site_packages(dir).into_iter().filter_map(|dir| read_modified(&dir));
    let installs = list_installed_files(dir).map(|(.., modified)| modified);
    removals.chain(installs).any(|modified| modified + delay >= time)
}

/// Returns whether `node_modules` reflects the changes between two versions of npm's lockfile. Times don't show that,
/// because npm writes its receipt even with `--package-lock-only`.
fn has_locked_packages(node_modules: &Path, before: &[u8], now: &[u8]) -> bool {
    let parse = |content: &[u8]| serde_json::from_slice::<Value>(content).unwrap_or_default();
    let [before, now] =
        [before, now].map(|content| parse(content)["packages"].as_object().cloned().unwrap_or_default());

    before.keys().chain(now.keys()).all(|key| {
        let old = before.get(key).unwrap_or(&Value::Null);
        let new = now.get(key).unwrap_or(&Value::Null);
        let Some(name) = key.strip_prefix("node_modules/") else {
            return true;
        };
        if old["version"] == new["version"] || new["link"] == true {
            return true;
        }

        let installed = parse(&read_manifest(&node_modules.join(name).join("package.json")));
        let may_be_absent = ["optional", "devOptional", "peer"].iter().any(|flag| new[flag] == true);
        installed["version"] == new["version"] || (installed.is_null() && may_be_absent)
    })
}

/// Returns whether a virtual environment has what a requirements file asks for, and nothing that it has stopped asking
/// for. Times don't show that, because people edit this file after they've run `pip install`.
fn has_requirements(venv: &Path, before: &[u8], now: &[u8]) -> bool {
    let entries = site_packages(venv).into_iter().flat_map(|dir| children(&dir));
    let installed: BTreeSet<String> = entries
        .filter_map(|entry| Some(entry.file_name()?.to_str()?.to_lowercase()))
        .filter(|name| name.ends_with(".dist-info"))
        .collect();
    let has = |prefix: &String| installed.iter().any(|name| name.starts_with(prefix));

    let wanted = parse_requirements(now);
    let mut dropped = parse_requirements(before);
    dropped.retain(|(name, _)| !wanted.iter().any(|(kept, _)| kept == name));
    wanted.iter().all(|(name, pin)| has(&format!("{name}{pin}"))) && !dropped.iter().any(|(name, _)| has(name))
}

/// Lists how the name of each requirement's `.dist-info` directory starts, and how it continues if the version is pinned.
/// Options, URLs and requirements that only apply to some platforms are left out.
fn parse_requirements(content: &[u8]) -> Vec<(String, String)> {
    let is_in_word = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    let first_word = |text: &str| {
        text.chars()
            .take_while(|letter| is_in_word(*letter))
            .collect::<String>()
    };

    let mut requirements = Vec::new();
    for line in String::from_utf8_lossy(content).to_lowercase().lines() {
        let line = line.split('#').next().unwrap_or_default().trim();
        if line.starts_with(char::is_alphanumeric) && !line.contains([';', '/']) {
            let version = line.split_once("==").map(|(_, version)| first_word(version.trim()));
            let pin = version.map(|version| format!("{}.", version.trim_end_matches('.')));
            let name = first_word(line).replace(['-', '.'], "_");
            requirements.push((format!("{name}-"), pin.unwrap_or_default()));
        }
    }
    requirements
}

fn read_modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lists_of_dependencies_count_in_a_manifest() {
        let extract = |path: &str, text: &str| extract_dependencies(&RepoPath::new(path), text.as_bytes());
        let project = |tool: &str, needs: &str| format!("[project]\ndependencies = [{needs}]\n[tool.{tool}]\nx = 1");

        let old = extract("pyproject.toml", &project("ruff", "'attrs'"));
        assert_eq!(extract("pyproject.toml", &project("mypy", "'attrs'")), old);
        assert_ne!(extract("pyproject.toml", &project("ruff", "")), old);
        assert!(extract("package.json", r#"{"version": "2", "scripts": {"dependencies": "x"}}"#).is_empty());
    }

    #[test]
    fn a_projects_own_version_does_not_count_in_a_lockfile() {
        let npm = r#"{"version": "OWN", "packages": {"": {"version": "OWN"}, "node_modules/a": {"version": "OTHER"}}}"#;
        let uv = "[[package]]\nname = 'shop'\nversion = 'OWN'\nsource = { editable = '.' }\n\
                  [[package]]\nname = 'a'\nversion = 'OTHER'";

        for (path, text) in [("package-lock.json", npm), ("uv.lock", uv)] {
            let extract = |changed: &str| {
                let text = text.replace(changed, "2");
                extract_dependencies(&RepoPath::new(path), text.as_bytes())
            };
            assert_eq!(extract("OWN"), extract("nothing"), "{path}");
            assert_ne!(extract("OTHER"), extract("nothing"), "{path}");
        }
    }
}
