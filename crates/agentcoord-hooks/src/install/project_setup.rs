//! Detects how the project installs its dependencies, so that this can be added to the settings.

use std::path::Path;

use agentcoord_check::Setup;
use agentcoord_git::{Git, RepoPath};

/// A package manager, which is recognized by one of its files.
struct Installer {
    lockfile: &'static str,
    command: &'static str,
}

/// A family of package managers.
struct Family {
    /// The first one whose file exists is used.
    installers: &'static [Installer],
    /// The name of the files that describe a package.
    manifest: &'static str,
    /// Other files that can affect an installation.
    settings: &'static [&'static str],
    /// Text in any of those files which suggests that installing reads sources too: through a script, a local package or
    /// a patch.
    signs_of_sources: &'static [&'static str],
}

const fn installer(lockfile: &'static str, command: &'static str) -> Installer {
    Installer { lockfile, command }
}

const UV: &str = "uv sync --locked";
const POETRY: &str = "poetry install";

const FAMILIES: [Family; 2] = [
    Family {
        installers: &[
            installer("pnpm-lock.yaml", "pnpm install --frozen-lockfile"),
            installer(".yarnrc.yml", "yarn install --immutable"),
            installer("yarn.lock", "yarn install --frozen-lockfile"),
            installer("bun.lock", "bun install --frozen-lockfile"),
            installer("bun.lockb", "bun install --frozen-lockfile"),
            installer("package-lock.json", "npm ci"),
            installer("npm-shrinkwrap.json", "npm ci"),
        ],
        manifest: "package.json",
        settings: &[
            ".npmrc",
            ".nvmrc",
            ".pnpmfile.cjs",
            ".yarnrc",
            "bunfig.toml",
            "pnpm-workspace.yaml",
        ],
        signs_of_sources: &[
            "install\":",
            "prepare\":",
            "hasInstallScript",
            "requiresBuild",
            "BuiltDependencies",
            "allowBuilds",
            "trustedDependencies",
            "prisma",
            "\"file:",
            "\"link",
            "\"portal:",
            "\"workspace",
            "patchedDependencies",
            "\"patch:",
        ],
    },
    Family {
        installers: &[installer("uv.lock", UV), installer("poetry.lock", POETRY)],
        manifest: "pyproject.toml",
        settings: &[".python-version", "poetry.toml", "uv.toml"],
        signs_of_sources: &[
            "{ editable =",
            "{ directory =",
            "{ path =",
            "type = \"directory\"",
            "type = \"file\"",
            "poetry.build",
            "build =",
        ],
    },
];

/// Works out the setup command from the project's lockfiles. Its inputs are listed only if they're all that it reads.
pub fn detect_setup(root: &Path) -> Option<Setup> {
    let exists = |name: &&str| root.join(name).exists();
    let mut commands = Vec::new();
    let mut inputs = Vec::new();
    let mut reads_sources = false;

    for family in FAMILIES {
        let Some(installer) = family.installers.iter().find(|one| exists(&one.lockfile)) else {
            continue;
        };
        commands.push(add_test_dependencies(root, installer.command));

        let lockfiles = family.installers.iter().map(|one| one.lockfile);
        let others = lockfiles.chain(family.settings.iter().copied()).filter(exists);
        let files: Vec<&str> = std::iter::once(family.manifest).chain(others).collect();

        let has_sign = |name: &&str| {
            let text = read_or_empty(root, name);
            family.signs_of_sources.iter().any(|sign| text.contains(sign))
        };
        reads_sources |= files.iter().any(has_sign) || has_nested(root, family.manifest);
        inputs.extend(files.into_iter().map(str::to_owned));
    }

    (!commands.is_empty()).then(|| Setup {
        command: commands.join(" && "),
        inputs: if reads_sources { Vec::new() } else { inputs },
    })
}

/// Returns whether [`detect_setup`] detects this command for some project.
pub(super) fn is_detected_setup(command: &str) -> bool {
    let is_known = |step: &str| {
        let options = [" --extra ", " --group ", " --extras ", " --with "];
        let base = options
            .iter()
            .fold(step, |step, option| step.split(option).next().unwrap_or(step));
        let mut installers = FAMILIES.iter().flat_map(|family| family.installers);

        installers.any(|installer| installer.command == base)
    };
    command.split(" && ").all(is_known)
}

/// Returns whether [`detect_setup`] lists this file as an input for some project.
pub(super) fn is_detected_input(name: &str) -> bool {
    FAMILIES.iter().any(|family| {
        name == family.manifest
            || family.settings.contains(&name)
            || family.installers.iter().any(|installer| installer.lockfile == name)
    })
}

/// Adds options for the extras and groups that contain pytest, which the installer would otherwise leave out.
fn add_test_dependencies(root: &Path, command: &str) -> String {
    let tables: &[(&str, &str)] = match command {
        UV => &[
            ("/project/optional-dependencies", "--extra"),
            ("/dependency-groups", "--group"),
        ],
        POETRY => &[
            ("/project/optional-dependencies", "--extras"),
            ("/tool/poetry/extras", "--extras"),
            ("/tool/poetry/group", "--with"),
            ("/dependency-groups", "--with"),
        ],
        _ => &[],
    };
    let project: serde_json::Value = toml::from_str(&read_or_empty(root, "pyproject.toml")).unwrap_or_default();
    // The name goes into a shell command.
    let is_plain = |name: &str| {
        name.chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
    };

    let mut words = vec![command];
    for (table, option) in tables {
        let sets = project.pointer(table).and_then(serde_json::Value::as_object);
        for (name, set) in sets.into_iter().flatten() {
            let is_default = *option == "--group" && name == "dev";
            if set.to_string().contains("\"pytest") && is_plain(name) && !is_default {
                words.extend([option, name.as_str()]);
            }
        }
    }
    words.join(" ")
}

/// Returns whether a subdirectory has a manifest, and so may be a local package. If git can't tell, it may.
fn has_nested(root: &Path, manifest: &str) -> bool {
    let listing = Git::at(root).command(["ls-files", "-z"]).list_paths();
    let is_nested = |path: &RepoPath| path.file_name() == manifest && path.parents().next().is_some();

    listing.map_or(true, |paths| paths.iter().any(is_nested))
}

/// Reads one of the project's files. For detection, one that can't be read is as good as empty.
pub(super) fn read_or_empty(root: &Path, name: &str) -> String {
    let bytes = agentcoord::read_named("project", &root.join(name)).unwrap_or_default();
    String::from_utf8(bytes).unwrap_or_default()
}
