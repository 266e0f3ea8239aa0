//! Installs other projects' queues below `target/`, and starts the programs in `benches/peers` that drive them.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::Outcome;
use crate::process::Process;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/peers");
const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const PYTHON_PACKAGES: [&str; 6] = [
    "bullmq==3.4.4",
    "celery[redis]==5.7.0",
    "dbos==3.9.0",
    "openai-agents==0.30.0",
    "pydantic-ai-slim==2.85.0",
    REPOSITORY,
];

pub(crate) fn start_node(script: &str, arguments: &[&str]) -> Outcome<Process> {
    Ok(start_many_nodes(1, script, arguments)?.remove(0))
}

pub(crate) fn start_many_nodes(count: usize, script: &str, arguments: &[&str]) -> Outcome<Vec<Process>> {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("peers");
    std::fs::create_dir_all(&dir)?;
    for entry in std::fs::read_dir(SOURCES)? {
        let entry = entry?;
        std::fs::copy(entry.path(), dir.join(entry.file_name()))?;
    }

    let options = ["--no-audit", "--no-fund", "--no-package-lock", "--loglevel=error"];
    run(Command::new("npm").arg("install").args(options).current_dir(&dir))?;

    (0..count)
        .map(|_| Process::start(Command::new("node").arg(script).args(arguments).current_dir(&dir)))
        .collect()
}

/// Creates a virtual environment with the other packages and a release build of AgentCoord, and returns its interpreter.
pub(crate) fn install_python() -> Outcome<PathBuf> {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("python-peers");
    let python = dir.join("bin/python");

    run(Command::new("python3").args(["-m", "venv", "--clear"]).arg(&dir))?;
    // pip can't install them together, because BullMQ and DBOS need different versions of croniter. No row uses that.
    for package in PYTHON_PACKAGES {
        run(Command::new(&python).args(["-m", "pip", "install", "--quiet", package]))?;
    }
    Ok(python)
}

pub(crate) fn start_python(python: &Path, script: &str, dir: &Path, arguments: &[&str]) -> Outcome<Process> {
    let script = Path::new(SOURCES).join(script);
    Process::start(Command::new(python).arg(script).args(arguments).current_dir(dir))
}

fn run(command: &mut Command) -> Outcome<()> {
    if command.stdout(Stdio::null()).status()?.success() {
        Ok(())
    } else {
        Err(format!("could not install the other queues: {command:?} failed").into())
    }
}
