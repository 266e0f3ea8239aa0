//! `browser`: tests the page of `agentcoord serve` in Chromium.

use anyhow::Result;

use crate::{command, setup};

/// Runs the tests; `arguments` go to them.
pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    prepare()?;
    test(arguments)
}

/// Installs Chromium and its driver if they're missing.
pub(crate) fn prepare() -> Result<()> {
    setup::program("chromedriver", |manager| manager.browser)
}

pub(crate) fn test(arguments: &[&str]) -> Result<()> {
    let mut test = command::cargo(&["test", "--workspace", "--test", "browser", "--"]);
    command::run(test.args(arguments))
}
