//! `installers`: tests the commands that `init` proposes with real package managers.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::command;

/// The packages to install with npm, by directory. Both versions of Yarn have a program called `yarn`.
const NODE_PACKAGES: [(&str, &[&str]); 2] = [
    ("node", &["pnpm@10", "@yarnpkg/cli-dist@4", "bun@1"]),
    ("yarn-classic", &["yarn@1"]),
];

/// Installs the package managers in the target directory.
pub(crate) fn prepare() -> Result<()> {
    ensure!(cfg!(unix), "the package manager tests only run on Unix");
    ensure!(command::installed("npm"), "the tests need Node.js and npm on the PATH");
    let tools = find_tools()?;

    for (dir, packages) in NODE_PACKAGES {
        let mut npm = Command::new("npm");
        npm.args(["install", "--no-audit", "--no-fund", "--prefix"]);
        command::run(npm.arg(tools.join(dir)).args(packages))?;
    }
    command::run(Command::new("python3").args(["-m", "venv"]).arg(tools.join("python")))?;
    command::run(Command::new(tools.join("python/bin/pip")).args(["install", "--quiet", "uv", "poetry"]))
}

pub(crate) fn test() -> Result<()> {
    let tools = find_tools()?;
    let own = ["node/node_modules/.bin", "python/bin"].map(|dir| tools.join(dir));
    let path = std::env::var_os("PATH").unwrap_or_default();

    let mut test = command::cargo(&["test", "--workspace", "--test", "installers"]);
    test.env(
        "PATH",
        std::env::join_paths(own.into_iter().chain(std::env::split_paths(&path)))?,
    );
    test.env("CLASSIC_YARN_DIR", tools.join("yarn-classic/node_modules/.bin"));
    command::run(&mut test)
}

fn find_tools() -> Result<PathBuf> {
    Ok(command::target_dir()?.join("tools/installers"))
}
