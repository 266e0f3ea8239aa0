//! Checks that programs using the library don't have to recompile much of it.
//!
//! Generic functions and unboxed futures are compiled in the crate that calls them. One missing `#[boxed]` can pull both
//! backends into every user's build, and no test would notice. The size of the LLVM IR does, on any machine.

use std::fs;
use std::path::PathBuf;

use anyhow::{Result, bail, ensure};
use serde_json::Value;

use crate::{command, report};

const PROGRAM: &str = "examples/worker.rs";

/// About twice what the program needs.
const MAX_IR_LINES: usize = 80_000;

pub(crate) fn check() -> Result<()> {
    let build = ["test", "--workspace", "--no-run", "--message-format=json"];
    let messages = command::output(&mut command::cargo(&build))?;
    let deps = command::target_dir()?.join("debug/deps");
    let ir = command::target_dir()?.join("worker.ll");

    let mut rustc = command::here("rustc");
    rustc
        .args([PROGRAM, "--edition=2024", "--emit=llvm-ir", "-o"])
        .arg(&ir)
        .arg("-L")
        .arg(deps);
    for name in ["agentcoord", "tokio"] {
        rustc
            .arg("--extern")
            .arg(format!("{name}={}", find_library(&messages, name)?.display()));
    }
    command::run(&mut rustc)?;

    let lines = fs::read_to_string(&ir)?.lines().count();
    report::line(&format!(
        "{PROGRAM} compiles to {lines} lines of LLVM IR; the limit is {MAX_IR_LINES}"
    ));
    ensure!(
        lines <= MAX_IR_LINES,
        "too much of the library is compiled in the user's crate; see \"Keeping builds fast\" in CONTRIBUTING.md"
    );
    Ok(())
}

/// Finds the rlib of a crate in cargo's JSON messages.
fn find_library(messages: &str, name: &str) -> Result<PathBuf> {
    let artifacts = command::parse_artifacts(messages).into_iter();
    for artifact in artifacts.filter(|artifact| artifact["target"]["name"] == name) {
        let mut files = artifact["filenames"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str);
        if let Some(rlib) = files.find(|file| file.ends_with(".rlib")) {
            return Ok(rlib.into());
        }
    }
    bail!("cargo did not build a library named {name}")
}
