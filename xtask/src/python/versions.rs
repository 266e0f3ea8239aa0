//! Runs the package's tests on the oldest and the newest Python versions. One build of the native module serves them all.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::{Environment, PACKAGE, install_from_workspace, list_test_packages};
use crate::{command, prerequisites, report, setup};

/// Python 3.14 changed how daemon threads are stopped at exit, so the version before it is tested too.
const VERSIONS: [&str; 4] = ["3.10", "3.13", "3.14", "3.15"];

/// Creates a virtual environment for each version.
pub(crate) fn prepare() -> Result<()> {
    ensure!(cfg!(target_os = "linux"), "these tests only run on Linux");
    prerequisites::provide()?;

    for version in VERSIONS {
        environment(version).create(&find_interpreter(version)?, true, &list_test_packages()?)?;
    }
    Ok(())
}

pub(crate) fn test() -> Result<()> {
    for version in VERSIONS {
        report::stage(&format!("Python {version}"));
        let environment = environment(version);
        install_from_workspace(&environment)?;
        PACKAGE.run_pytest(&environment, &[])?;
    }
    Ok(())
}

/// Looks on the `PATH` first, and installs the interpreter with micromamba if it isn't there.
fn find_interpreter(version: &str) -> Result<PathBuf> {
    let name = format!("python{version}");
    let prefix = command::target_dir()?.join("tools").join(&name);
    let installed = prefix.join("bin").join(&name);

    for interpreter in [Path::new(&name), &installed] {
        // A version manager's shim can be on the `PATH` without being able to run.
        if command::output(Command::new(interpreter).args(["-c", "import ensurepip"])).is_ok() {
            return Ok(interpreter.to_owned());
        }
    }

    setup::install_with_micromamba(&prefix, &format!("python={version}"))
        .with_context(|| format!("the tests need {name} or micromamba on the PATH"))?;
    Ok(installed)
}

fn environment(version: &str) -> Environment {
    Environment(command::root().join(format!("target/python/venv-{version}")))
}
