//! `browser` tests the dashboard in Chromium. `pictures` uses the same tests to retake the README's pictures.

use std::process::Command;

use anyhow::Result;

use crate::{command, report, scratch, setup};

/// Runs the tests, passing `arguments` on to them.
pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    prepare()?;
    test(arguments)
}

/// Installs Chromium and its driver if they're missing.
pub(crate) fn prepare() -> Result<()> {
    setup::program("chromedriver", |manager| manager.browser)
}

pub(crate) fn test(arguments: &[&str]) -> Result<()> {
    command::run(cargo_test().args(arguments).envs(scratch::in_memory()))
}

/// Retakes the dashboard screenshots and the terminal recording.
pub(crate) fn take_pictures() -> Result<()> {
    prepare()?;

    let directory = command::root().join("docs/images");
    std::fs::create_dir_all(&directory)?;
    command::run(cargo_test().arg("pictures::").env("AGENTCOORD_PICTURES", &directory))?;
    report::line("wrote the pictures in docs/images");
    Ok(())
}

fn cargo_test() -> Command {
    command::cargo(&["test", "--workspace", "--test", "browser", "--"])
}
