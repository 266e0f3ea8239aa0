//! Makes sure that the tests have Redis, and the other programs that they run.

use std::os::unix::fs::symlink;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};

use crate::setup::{self, SERVER};
use crate::{command, report, servers};

const CLIENT: &str = "redis-cli";

/// Nearly every development machine has these, so they're never installed.
const TOOLS: [&str; 6] = ["bash", "git", "openssl", "perl", "python3", "ssh-keygen"];

/// Gets Redis if necessary. The error names everything that's still missing.
pub(crate) fn provide() -> Result<()> {
    match (provide_redis(), require_tools(&TOOLS)) {
        (Err(redis), Err(tools)) => bail!("{redis:#}; {tools:#}"),
        (redis, tools) => redis.and(tools),
    }
}

pub(crate) fn require_tools(tools: &[&str]) -> Result<()> {
    let missing: Vec<&str> = tools.iter().copied().filter(|tool| !command::installed(tool)).collect();
    ensure!(
        missing.is_empty(),
        "some tests need programs that aren't on the PATH; install them and try again: {}",
        missing.join(", ")
    );
    Ok(())
}

fn provide_redis() -> Result<()> {
    let check = || setup::require_redis().and_then(|()| require_tools(&[CLIENT]));
    // A private copy comes first for an ordinary user, because sudo may ask for a password.
    let sources = if command::is_root()? {
        [install_system_package, unpack_debian_package, install_conda_package]
    } else {
        [unpack_debian_package, install_conda_package, install_system_package]
    };

    for source in sources {
        if check().is_ok() {
            return Ok(());
        }
        if let Err(error) = source() {
            report::note(&format!("{error:#}"));
        }
    }
    check().context("the tests that use Redis can't pass until you install it, or micromamba to fetch it")
}

fn install_system_package() -> Result<()> {
    setup::program(SERVER, |manager| manager.server)
}

fn unpack_debian_package() -> Result<()> {
    let directory = command::root().join("target/servers");
    servers::unpack(&directory).context("could not get Redis from Debian")?;
    use_private_copy(&directory.join("bin/redis8-server"), &directory.join("bin/redis8-cli"))
}

fn install_conda_package() -> Result<()> {
    let prefix = command::target_dir()?.join("tools/redis");
    setup::install_with_micromamba(&prefix, "redis-server>=7").context("could not get Redis from conda-forge")?;
    use_private_copy(&prefix.join("bin").join(SERVER), &prefix.join("bin").join(CLIENT))
}

fn use_private_copy(server: &Path, client: &Path) -> Result<()> {
    let directory = command::empty(command::PRIVATE_REDIS)?;
    symlink(server, directory.join(SERVER))?;
    symlink(client, directory.join(CLIENT))?;

    report::note(&format!(
        "using a private Redis; for plain `cargo test` or `pytest`, put {} on your PATH",
        directory.display()
    ));
    Ok(())
}
