//! `rusqlite`: tests the SQLite backend with the oldest and the newest rusqlite that the workspace accepts.

use std::process::Command;

use anyhow::{Context, Result};

use crate::{command, report};

pub(crate) fn test() -> Result<()> {
    let versions = list_versions(include_str!("../../Cargo.toml"));
    let versions = versions.context("Cargo.toml should give rusqlite a version like \">=0.39, <0.45\"")?;

    // Cargo can only use another version by changing the lock file, so this works on a copy.
    let copy = command::empty("target/rusqlite/sources")?;
    let sources = ["Cargo.lock", "Cargo.toml", "compat", "crates", "examples", "xtask"];
    command::run(command::here("cp").arg("-Rp").args(sources).arg(&copy))?;

    let cargo = |arguments: &[&str]| -> Command {
        let mut cargo = command::cargo(arguments);
        cargo.arg("--manifest-path").arg(copy.join("Cargo.toml"));
        cargo.env("CARGO_TARGET_DIR", copy.with_file_name("build"));
        cargo
    };
    for version in versions {
        report::stage(&format!("rusqlite {version}"));
        command::run(&mut cargo(&["update", "rusqlite", "--precise", &version]))?;
        command::run(&mut cargo(&[
            "test",
            "--quiet",
            "--package=agentcoord-fs",
            "--package=agentcoord-system",
        ]))?;
    }
    Ok(())
}

/// Returns the first release of the oldest and of the newest minor version in the range.
fn list_versions(manifest: &str) -> Option<[String; 2]> {
    let (_, range) = manifest.split_once("\nrusqlite = { version = \">=0.")?;
    let (oldest, rest) = range.split_once(", <0.")?;
    let end: u32 = rest.split_once('"')?.0.parse().ok()?;
    Some([format!("0.{oldest}.0"), format!("0.{}.0", end - 1)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ends_of_the_range_are_found() {
        let versions = list_versions("\nrusqlite = { version = \">=0.39, <0.45\" }");
        assert_eq!(versions, Some(["0.39.0", "0.44.0"].map(String::from)));
        assert!(list_versions(include_str!("../../Cargo.toml")).is_some());
    }
}
