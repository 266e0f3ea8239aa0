//! Installs the system packages and rustup components that a stage needs, if they're missing.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

use crate::{command, report};

/// The server binary for the Redis tests. Each test starts its own private instance.
pub(crate) const SERVER: &str = "redis-server";

/// The oldest major version that supports every command the scripts use.
const OLDEST: u32 = 7;

/// A package manager: its program, the arguments that refresh its lists and install packages, and the packages.
pub(crate) struct Manager {
    program: &'static str,
    refresh: &'static [&'static str],
    install: &'static [&'static str],
    pub(crate) server: &'static [&'static str],
    pub(crate) lua: &'static [&'static str],
    pub(crate) browser: &'static [&'static str],
    /// Wine, and the C compiler for Windows.
    pub(crate) windows: &'static [&'static str],
    as_root: bool,
}

/// Selects the packages to install from a package manager's entry.
type Packages = fn(&Manager) -> &'static [&'static str];

const MANAGERS: [Manager; 5] = [
    Manager {
        program: "apt-get",
        refresh: &["update", "-qq"],
        install: &["install", "-y", "-qq", "--no-install-recommends"],
        server: &[SERVER],
        lua: &["lua5.1"],
        browser: &["chromium", "chromium-driver"],
        windows: &["gcc-mingw-w64-x86-64", "wine", "wine64"],
        as_root: true,
    },
    Manager {
        program: "dnf",
        refresh: &[],
        install: &["install", "-y"],
        server: &["/usr/bin/redis-server"],
        lua: &["compat-lua"],
        browser: &["chromium", "chromedriver"],
        windows: &["mingw64-gcc", "wine-core"],
        as_root: true,
    },
    Manager {
        program: "apk",
        refresh: &[],
        install: &["add", "--no-cache"],
        server: &["redis"],
        lua: &["lua5.1"],
        browser: &["chromium", "chromium-chromedriver"],
        windows: &["mingw-w64-gcc", "wine"],
        as_root: true,
    },
    Manager {
        program: "pacman",
        refresh: &[],
        install: &["-Sy", "--noconfirm"],
        server: &["redis"],
        lua: &["lua51"],
        browser: &["chromium"],
        windows: &["mingw-w64-gcc", "wine"],
        as_root: true,
    },
    Manager {
        program: "brew",
        refresh: &[],
        install: &["install"],
        server: &["redis"],
        lua: &[],
        browser: &["--cask", "chromium", "chromedriver"],
        windows: &["mingw-w64", "--cask", "wine-stable"],
        as_root: false,
    },
];

/// Installs the packages that provide a program, unless it's on the `PATH`.
pub(crate) fn program(name: &str, packages: Packages) -> Result<()> {
    if command::installed(name) {
        Ok(())
    } else {
        install(name, packages)
    }
}

/// Adds the rustup component that provides a program, unless the program already works.
pub(crate) fn rust_component(component: &str, program: &str) -> Result<()> {
    // rustup puts a proxy on the `PATH` even for components that aren't installed.
    if command::output(Command::new(program).arg("--version")).is_ok() {
        return Ok(());
    }
    command::run(Command::new("rustup").args(["component", "add", component]))
        .with_context(|| format!("install the Rust component {component} and try again"))
}

/// Adds Rust's standard library for another platform, to cross-compile from Linux.
pub(crate) fn rust_target(target: &str) -> Result<()> {
    ensure!(
        cfg!(target_os = "linux"),
        "compiling for {target} is only set up for Linux hosts"
    );
    command::run(command::here("rustup").args(["target", "add", target]))
        .with_context(|| format!("could not install Rust's standard library for {target}"))
}

/// Fails if there's no server that the tests can use.
pub(crate) fn require_redis() -> Result<()> {
    if !command::installed(SERVER) {
        bail!("{SERVER} is not installed; the tests need version {OLDEST}.0 or newer");
    }
    let version = command::output(Command::new(SERVER).arg("--version"))?;
    match major(&version) {
        Some(major) if major >= OLDEST => Ok(()),
        _ => bail!(
            "{SERVER} is too old; expected version {OLDEST}.0 or newer, got: {}",
            version.trim()
        ),
    }
}

/// Installs the system packages that provide `name`.
pub(crate) fn install(name: &str, packages: Packages) -> Result<()> {
    let by_hand = format!("install {name} by hand and try again");
    let Some(manager) = MANAGERS.iter().find(|m| command::installed(m.program)) else {
        bail!("no supported package manager found; {by_hand}");
    };
    if packages(manager).is_empty() {
        bail!("{} has no package for it; {by_hand}", manager.program);
    }
    let root = !manager.as_root || command::is_root()?;
    if !root && !command::installed("sudo") {
        bail!("{} needs root and there is no sudo; {by_hand}", manager.program);
    }
    let manage = |arguments: &[&str]| {
        let mut words = if root {
            vec![manager.program]
        } else {
            vec!["sudo", manager.program]
        };
        words.extend(arguments);
        command::run(
            Command::new(words[0])
                .args(&words[1..])
                .env("DEBIAN_FRONTEND", "noninteractive"),
        )
    };
    if !manager.refresh.is_empty()
        && let Err(error) = manage(manager.refresh)
    {
        // A broken third-party source shouldn't prevent installing from the others.
        report::note(&format!("{error:#}"));
    }
    manage(&[manager.install, packages(manager)].concat()).context(by_hand)
}

/// Returns the major version from `Redis server v=7.0.15 sha=...`. Valkey uses the same format.
fn major(version: &str) -> Option<u32> {
    version.split_once("v=")?.1.split('.').next()?.parse().ok()
}

/// Installs a conda-forge package into its own directory, which needs no root.
pub(crate) fn install_with_micromamba(prefix: &Path, package: &str) -> Result<()> {
    let mut create = Command::new("micromamba");
    create.args(["create", "--yes", "--quiet", "--override-channels", "-c", "conda-forge"]);
    command::run(create.arg("--prefix").arg(prefix).arg(package))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_version_is_read_from_what_servers_print() {
        assert_eq!(
            major("Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64"),
            Some(7)
        );
        assert_eq!(
            major("Valkey server v=8.1.1 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64"),
            Some(8)
        );
        assert_eq!(major("something else"), None);
    }
}
