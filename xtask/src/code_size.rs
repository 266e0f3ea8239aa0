//! Checks that programs using the library don't have to recompile much of it.
//!
//! Generic functions and unboxed futures are compiled in the crate that calls them. One missing `#[boxed]` can pull both
//! backends into every user's build, and no test would notice. The size of the LLVM IR does, on any machine.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::{command, report};

const PROGRAM: &str = "examples/worker.rs";

/// About twice what the program needs.
const MAX_IR_LINES: usize = 80_000;

pub(crate) fn check() -> Result<()> {
    let build = ["test", "--workspace", "--tests", "--no-run", "--message-format=json"];
    let messages = command::output(&mut command::cargo(&build))?;
    let artifacts = command::parse_artifacts(&messages);
    let ir = command::target_dir()?.join("worker.ll");

    let mut rustc = command::here("rustc");
    rustc.args([PROGRAM, "--edition=2024", "--emit=llvm-ir", "-o"]).arg(&ir);
    // Each crate is built in a directory of its own.
    for directory in artifacts.iter().flat_map(list_files).filter_map(Path::parent) {
        rustc.arg(format!("-Ldependency={}", directory.display()));
    }
    for name in ["agentcoord", "tokio"] {
        rustc
            .arg("--extern")
            .arg(format!("{name}={}", find_library(&artifacts, name)?.display()));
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

fn find_library<'a>(artifacts: &'a [Value], name: &str) -> Result<&'a Path> {
    let targets = artifacts.iter().filter(|artifact| artifact["target"]["name"] == name);
    targets
        .flat_map(list_files)
        .find(|file| file.extension() == Some("rlib".as_ref()))
        .with_context(|| format!("cargo did not build a library named {name}"))
}

fn list_files(artifact: &Value) -> impl Iterator<Item = &Path> {
    let names = artifact["filenames"].as_array().into_iter().flatten();
    names.filter_map(Value::as_str).map(Path::new)
}
