//! `site` builds `docs/` into a website, with the scripts in `xtask/site/`.

use std::process::Command;

use anyhow::Result;

use crate::python::Environment;
use crate::{browser, command};

/// The version is pinned, because `search.js` speaks its search dialog's protocol.
const GENERATOR: &str = "zensical==0.1.6";

const TEST_PACKAGES: [&str; 3] = ["markdown-it-py", "pytest", "selenium"];

/// Builds the site, passing `arguments` on to the script.
pub(crate) fn build(arguments: &[&str]) -> Result<()> {
    environment().install(false, &[GENERATOR])?;
    command::run(python().arg("xtask/site/build_site.py").args(arguments))
}

/// Installs what the site's tests need.
pub(crate) fn prepare() -> Result<()> {
    browser::prepare()?;
    environment().install(false, &[&[GENERATOR][..], &TEST_PACKAGES].concat())
}

/// Checks the site's pages and links, and tries its search in Chromium.
pub(crate) fn test() -> Result<()> {
    command::run(python().args(["-m", "pytest", "--quiet", "xtask/site"]))
}

fn python() -> Command {
    environment().program("python")
}

fn environment() -> Environment {
    Environment(command::root().join("target/python/site"))
}
