//! `agents`: installs real coding agents, and checks that they coordinate through the hooks from `agentcoord init`.
//!
//! The agents run offline against a scripted model, in a sandbox (`xtask/agents/box.sh`).

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::{command, report};

const NEEDED: [&str; 3] = ["npm", "python3", "unshare"];

const UV: &str = "uv==0.14.0";

/// Which coding agents to test.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Which {
    /// The ones that only take a second or two.
    Fast,
    /// Every one that can run offline.
    All,
}

/// Installs the coding agents and runs the test.
pub(crate) fn run(which: Which) -> Result<()> {
    prepare(which)?;
    meet()
}

/// Installs the coding agents, and checks that this machine can create the sandbox.
///
/// # Errors
/// Fails if something is missing from this machine. That doesn't indicate a problem with AgentCoord.
pub(crate) fn prepare(which: Which) -> Result<()> {
    for program in NEEDED {
        if !command::installed(program) {
            bail!("{program} is required, but is not installed");
        }
    }
    install(which).context("could not install the coding agents from npm")?;
    install_package_managers().context("could not install uv and Cargo for the coding agents")?;
    boxed(&["true"]).context("could not create a sandbox on this machine")
}

/// Has real coding agents compete for the same file.
pub(crate) fn meet() -> Result<()> {
    let place = place();
    // The examples bring in the dev-dependencies, so this reuses the tests' build.
    command::run(&mut command::cargo(&["build", "--workspace", "--bins", "--examples"]))?;
    fs::create_dir_all(place.join("bin"))?;
    fs::copy(
        command::root().join("target/debug/agentcoord"),
        place.join("bin/agentcoord"),
    )?;
    for file in [
        "contracts.py",
        "journeys.py",
        "model.py",
        "restoring.py",
        "run.py",
        "steering.py",
        "team.py",
        "waking.py",
    ] {
        fs::copy(sources().join(file), place.join(file))?;
    }
    let plugin = command::root().join("packaging/claude-code/.");
    command::run(Command::new("cp").arg("-r").arg(plugin).arg(place.join("plugin")))?;
    for script in [
        "contracts.py",
        "journeys.py",
        "restoring.py",
        "waking.py",
        "team.py",
        "steering.py",
        "run.py",
    ] {
        boxed(&["/usr/bin/python3", script])?;
    }
    Ok(())
}

fn sources() -> PathBuf {
    command::root().join("xtask/agents")
}

fn place() -> PathBuf {
    command::root().join("target/agents")
}

/// Runs a command in the sandbox.
fn boxed(words: &[&str]) -> Result<()> {
    // Only root can create the sandbox.
    let is_root = command::is_root()?;
    let mut boxed = Command::new(if is_root { "sh" } else { "sudo" });
    if !is_root {
        boxed.arg("sh");
    }
    command::run(boxed.arg(sources().join("box.sh")).arg(place()).args(words))
}

/// Adds the package managers that come neither from npm nor with the system. The sandbox hides the user's own.
fn install_package_managers() -> Result<()> {
    let bin = place().join("bin");
    fs::create_dir_all(&bin)?;

    if !bin.join("uv").exists() {
        let python = place().join("python");
        command::run(Command::new("python3").args(["-m", "venv"]).arg(&python))?;
        command::run(Command::new(python.join("bin/pip")).args(["install", "--quiet", UV]))?;
        fs::copy(python.join("bin/uv"), bin.join("uv"))?;
    }

    // This is the real program rather than rustup's proxy. It can fetch dependencies without the rest of the toolchain.
    fs::copy(env!("CARGO"), bin.join("cargo"))?;
    Ok(())
}

/// Installs the versions listed in `package.json`, unless they're already installed. The slow agents are listed as dev
/// dependencies.
fn install(which: Which) -> Result<()> {
    let sources = sources();
    let place = place();
    let wanted = sources.join("package.json");
    let installed = place.join("package.json");
    let text = fs::read_to_string(&wanted).with_context(|| format!("could not read {}", wanted.display()))?;
    let last = if which == Which::All { "gemini" } else { "codex" };
    let is_there = place.join("node_modules/.bin").join(last).exists();
    if is_there && fs::read_to_string(&installed).is_ok_and(|old| old == text) {
        return Ok(());
    }
    report::line("agents: installing the coding agents from npm");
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
    // The copy marks the installation as complete, so a failed installation must not leave it behind.
    fs::copy(&wanted, &installed)?;
    command::run(&mut npm).inspect_err(|_| drop(fs::remove_file(&installed)))
}
