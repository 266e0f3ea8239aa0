//! `semver`: compares the public API against the last release, using cargo-semver-checks.
//!
//! The tool can document the crates itself, but it then builds all their dependencies once for each crate and version.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::{command, report};

/// The newest commit that has a folder in `compat/data/`.
const LAST_RELEASE: &str = "0e3c8a75";

/// `agentcoord`, and the crates that define the types in its API. The tool doesn't follow re-exports into other crates.
pub(crate) const CRATES: [&str; 5] = [
    "agentcoord",
    "agentcoord-core",
    "agentcoord-fs",
    "agentcoord-redis",
    "agentcoord-system",
];

const TOOL: &str = "cargo-semver-checks";

/// The options that the tool requires. `document_internals` reveals the released items that the published docs hide.
const RUSTDOC_FLAGS: &str = "-Z unstable-options --output-format=json --document-private-items \
    --document-hidden-items --cap-lints=allow --cfg document_internals";

/// Compiles the tool, unless it's on the `PATH` or was installed by an earlier run.
pub(crate) fn prepare() -> Result<()> {
    if command::output(Command::new(find_tool()?).arg("--version")).is_ok() {
        return Ok(());
    }

    // Optimizing it would take much longer than it saves. Its own profile optimizes its dependencies.
    let unoptimized = r#"--config=profile.dev.package."*".opt-level=0"#;
    let mut install = command::cargo(&["install", "--locked", "--debug", unoptimized, TOOL, "--root"]);
    command::run(install.arg(find_prefix()?).env("CARGO_PROFILE_DEV_DEBUG", "false"))
}

pub(crate) fn check() -> Result<()> {
    let dir = command::target_dir()?.join("semver");
    let released = document(&unpack_release(&dir)?, &dir.join("released"))?;
    let current = document(&command::root(), &dir.join("current"))?;

    for name in CRATES {
        report::stage(name);
        let file = format!("{}.json", name.replace('-', "_"));

        let mut compare = Command::new(find_tool()?);
        // Nothing may break, whatever the version numbers would allow.
        compare.args(["semver-checks", "--release-type", "minor"]);
        compare.arg("--baseline-rustdoc").arg(released.join(&file));
        compare.arg("--current-rustdoc").arg(current.join(&file));
        command::run(&mut compare)?;
    }
    Ok(())
}

/// Writes the last release's sources into `dir`, and returns their root.
fn unpack_release(dir: &Path) -> Result<PathBuf> {
    let root = dir.join(LAST_RELEASE);
    let archive = root.with_extension("tar");
    fs::create_dir_all(&root)?;

    let mut git = command::here("git");
    command::run(git.args(["archive", LAST_RELEASE, "--output"]).arg(&archive))
        .context("could not read the last release; if this clone is shallow, run `git fetch --unshallow`")?;
    command::run(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(&root))?;
    Ok(root)
}

/// Describes the crates of the workspace at `root` as JSON, and returns the directory with the files.
fn document(root: &Path, target_dir: &Path) -> Result<PathBuf> {
    let mut doc = command::cargo(&["doc", "--quiet", "--locked", "--no-deps", "--lib"]);
    doc.args(CRATES.map(|name| format!("--package={name}")));
    // The release is unpacked inside this checkout. From there, cargo would have to merge both their configurations.
    doc.arg("--manifest-path").arg(root.join("Cargo.toml"));
    doc.arg("--target-dir").arg(target_dir);
    // Rustdoc's JSON output is unstable.
    command::run(doc.env("RUSTC_BOOTSTRAP", "1").env("RUSTDOCFLAGS", RUSTDOC_FLAGS))?;
    Ok(target_dir.join("doc"))
}

fn find_tool() -> Result<PathBuf> {
    match command::find(TOOL) {
        Some(tool) => Ok(tool),
        None => Ok(find_prefix()?.join("bin").join(TOOL)),
    }
}

/// Returns the directory that the tool is installed into.
fn find_prefix() -> Result<PathBuf> {
    Ok(command::target_dir()?.join("tools").join(TOOL))
}
