//! `lua`: checks that every script parses. A test in core checks that each verb has a script.

use anyhow::{Context, Result};

use crate::tidy::tree::Tree;
use crate::{command, setup};

pub(crate) const FOLDER: &str = "crates/agentcoord-core/lua/";

pub(crate) fn run() -> Result<()> {
    prepare()?;
    check()
}

/// Installs the compiler for Lua 5.1, the version that Redis embeds, if it's missing.
pub(crate) fn prepare() -> Result<()> {
    if compiler().is_err() {
        setup::install("Lua 5.1", |manager| manager.lua)?;
    }
    compiler().map(drop)
}

pub(crate) fn check() -> Result<()> {
    let compiler = compiler()?;
    for script in Tree::read()?
        .files()
        .filter(|file| file.path.starts_with(FOLDER) && file.path.ends_with(".lua"))
    {
        command::run(command::here(compiler).args(["-p", &script.path]))?;
    }
    Ok(())
}

fn compiler() -> Result<&'static str> {
    let names = ["luac5.1", "luac-5.1", "luac51"];
    names
        .into_iter()
        .find(|name| command::installed(name))
        .context("luac5.1 is not installed")
}
