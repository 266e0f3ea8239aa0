//! Finds the Python that the `agentcoord` package is installed in.

use std::path::{Path, PathBuf};
use std::process::Command;

use agentcoord_system::programs;
use agentcoord_util::environment::Environment;

/// `python -m agentcoord worker` names its interpreter in this.
pub(super) const INTERPRETER_VARIABLE: &str = "AGENTCOORD_PYTHON";

/// The files that mark an environment of pipx or `uv tool`.
const TOOL_MARKERS: [&str; 2] = ["pipx_metadata.json", "uv-receipt.toml"];

/// Fails unless the package is installed. It doesn't import it, which would take much longer.
const PROBE: &str = "import importlib.util, sys; sys.exit(not importlib.util.find_spec('agentcoord').origin)";

/// Looks beside `command`, in the active virtual environment, in `directory`'s `.venv`, and then on the `PATH`.
#[must_use]
pub fn find_interpreter(command: &Path, directory: &Path, environment: &Environment) -> Option<PathBuf> {
    if let Some(interpreter) = environment.variable(INTERPRETER_VARIABLE) {
        return Some(interpreter.into());
    }

    let active = environment.variable("VIRTUAL_ENV").map(PathBuf::from);
    let mut folders = Vec::new();
    for root in active.into_iter().chain([directory.join(".venv")]) {
        folders.extend([root.join("bin"), root.join("Scripts")]);
    }
    folders.extend(environment.search_path());

    // A tool's own environment lacks the application's dependencies, so it's the last resort.
    let beside = command.parent()?;
    if TOOL_MARKERS.iter().any(|name| beside.with_file_name(name).exists()) {
        folders.push(beside.to_owned());
    } else {
        folders.insert(0, beside.to_owned());
    }

    folders
        .iter()
        .flat_map(|folder| ["python3", "python"].map(|name| programs::within(folder, name)))
        .flatten()
        .find(|python| programs::read_stdout(Command::new(python).args(["-c", PROBE]).current_dir(directory)).is_ok())
}
