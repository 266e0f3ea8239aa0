//! Helpers for running other programs, with errors that name the command, and for finding the repository root.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use serde_json::Value;

/// Where the tests' own Redis goes, on a machine that has no suitable one.
pub(crate) const PRIVATE_REDIS: &str = "target/redis";

pub(crate) fn root() -> PathBuf {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest.parent().unwrap_or(manifest).to_owned()
}

/// Returns the directory that cargo builds into.
pub(crate) fn target_dir() -> Result<PathBuf> {
    let metadata = output(&mut cargo(&["metadata", "--no-deps", "--format-version", "1"]))?;
    let metadata: Value = serde_json::from_str(&metadata)?;
    metadata["target_directory"]
        .as_str()
        .map(PathBuf::from)
        .context("cargo metadata has no target directory")
}

pub(crate) fn is_root() -> Result<bool> {
    Ok(output(Command::new("id").arg("-u"))?.trim() == "0")
}

/// Builds a command that runs in the repository root.
pub(crate) fn here(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(root());
    command
}

/// Builds a command for the cargo that started xtask, to run in the repository root.
pub(crate) fn cargo(arguments: &[&str]) -> Command {
    let mut command = here(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(arguments);
    command
}

/// Runs a command to completion, and fails if its exit status isn't zero.
pub(crate) fn run(command: &mut Command) -> Result<()> {
    let status = adjust_environment(command)
        .status()
        .with_context(|| format!("could not run {}", spelled(command)))?;
    if !status.success() {
        bail!("{}: {status}", spelled(command));
    }
    Ok(())
}

/// Runs a command to completion and returns its stdout.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    outputs(command).map(|(stdout, _)| stdout)
}

/// Runs a command to completion and returns its stdout and stderr.
pub(crate) fn outputs(command: &mut Command) -> Result<(String, String)> {
    let output = adjust_environment(command)
        .output()
        .with_context(|| format!("could not run {}", spelled(command)))?;
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    if !output.status.success() {
        bail!("{}: {}: {}", spelled(command), output.status, stderr.trim());
    }
    let stdout =
        String::from_utf8(output.stdout).with_context(|| format!("{} printed invalid UTF-8", spelled(command)))?;
    Ok((stdout, stderr))
}

/// Returns cargo's JSON messages about the artifacts it compiled or reused.
pub(crate) fn parse_artifacts(messages: &str) -> Vec<Value> {
    // Macros can print lines of their own.
    let messages = messages
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    messages
        .filter(|message| message["reason"] == "compiler-artifact")
        .collect()
}

/// Returns the `PATH` for other programs, which starts with [`PRIVATE_REDIS`] if that exists.
pub(crate) fn path() -> OsString {
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let private = root().join(PRIVATE_REDIS);
    if private.exists() {
        [private.into_os_string(), inherited].join(OsStr::new(":"))
    } else {
        inherited
    }
}

fn adjust_environment(command: &mut Command) -> &mut Command {
    if command.get_envs().all(|(name, _)| name != "PATH") {
        command.env("PATH", path());
    }

    // These variables describe the xtask package. Some build scripts watch them, so they'd rerun, and everything that
    // depends on them would be rebuilt.
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"]
            .iter()
            .any(|prefix| name.to_string_lossy().starts_with(prefix))
        {
            command.env_remove(name);
        }
    }
    command
}

/// Returns an empty directory inside the repository.
pub(crate) fn empty(folder: &str) -> Result<PathBuf> {
    let folder = root().join(folder);
    if folder.exists() {
        std::fs::remove_dir_all(&folder)?;
    }
    std::fs::create_dir_all(&folder)?;
    Ok(folder)
}

/// Returns whether a program is on the `PATH`.
pub(crate) fn installed(program: &str) -> bool {
    find(program).is_some()
}

/// Looks for a program on the `PATH`. An absolute path is returned if it exists.
pub(crate) fn find(program: &str) -> Option<PathBuf> {
    std::env::split_paths(&path())
        .map(|directory| directory.join(program))
        .find(|file| file.is_file())
}

fn spelled(command: &Command) -> String {
    let program = Path::new(command.get_program())
        .file_name()
        .unwrap_or(command.get_program());
    let words = std::iter::once(program).chain(command.get_args());
    words.map(|w| w.to_string_lossy()).collect::<Vec<_>>().join(" ")
}
