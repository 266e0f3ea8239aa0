//! `agents`: installs the real coding agents, and checks that they coordinate through the hooks of `agentcoord init`.
//!
//! The programs run offline against a scripted model, in a closed box (`xtask/agents/box.sh`).

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::{command, report};

const NEEDED: [&str; 3] = ["npm", "python3", "unshare"];

/// The programs to test with.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Which {
    /// Those that need a second or two.
    Fast,
    /// All that run offline.
    All,
}

/// Installs the programs and runs the test.
pub(crate) fn run(which: Which) -> Result<()> {
    prepare(which)?;
    meet()
}

/// Installs the programs, and checks that this machine can make the box.
///
/// # Errors
/// Says what is missing. It says nothing about AgentCoord.
pub(crate) fn prepare(which: Which) -> Result<()> {
    for program in NEEDED {
        if !command::installed(program) {
            bail!("it needs {program}, which is not installed");
        }
    }
    install(which).context("the coding agents cannot be installed from npm")?;
    boxed(&["true"]).context("this machine cannot make a closed box for them")
}

/// Lets the real programs meet at one file.
pub(crate) fn meet() -> Result<()> {
    let place = place();
    command::run(&mut command::cargo(&["build", "-p", "agentcoord-cli"]))?;
    fs::create_dir_all(place.join("bin"))?;
    fs::copy(
        command::root().join("target/debug/agentcoord"),
        place.join("bin/agentcoord"),
    )?;
    for file in ["model.py", "run.py"] {
        fs::copy(sources().join(file), place.join(file))?;
    }
    let plugin = command::root().join("packaging/claude-code/.");
    command::run(Command::new("cp").arg("-r").arg(plugin).arg(place.join("plugin")))?;
    boxed(&["/usr/bin/python3", "run.py"])
}

fn sources() -> PathBuf {
    command::root().join("xtask/agents")
}

fn place() -> PathBuf {
    command::root().join("target/agents")
}

/// Runs a command in the box.
fn boxed(words: &[&str]) -> Result<()> {
    // Only root may make the box.
    let is_root = command::is_root()?;
    let mut boxed = Command::new(if is_root { "sh" } else { "sudo" });
    if !is_root {
        boxed.arg("sh");
    }
    command::run(boxed.arg(sources().join("box.sh")).arg(place()).args(words))
}

/// Installs the versions that `package.json` names, unless they are there. The slow programs are its development
/// dependencies.
fn install(which: Which) -> Result<()> {
    let (sources, place) = (sources(), place());
    let (wanted, installed) = (sources.join("package.json"), place.join("package.json"));
    let text = fs::read_to_string(&wanted).with_context(|| format!("cannot read {}", wanted.display()))?;
    let last = if which == Which::All { "gemini" } else { "codex" };
    let is_there = place.join("node_modules/.bin").join(last).exists();
    if is_there && fs::read_to_string(&installed).is_ok_and(|old| old == text) {
        return Ok(());
    }
    report::line("agents: installing the programs from npm");
    fs::create_dir_all(&place)?;
    let mut npm = Command::new("npm");
    npm.args([
        "install",
        "--silent",
        "--no-fund",
        "--no-audit",
        "--no-package-lock",
        "--prefix",
    ])
    .arg(&place);
    if which == Which::Fast {
        npm.arg("--omit=dev");
    }
    // The copy says later that the installation is whole, so a failed one must not leave it.
    fs::copy(&wanted, &installed)?;
    command::run(&mut npm).inspect_err(|_| drop(fs::remove_file(&installed)))
}
