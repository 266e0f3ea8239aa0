//! `setup`: installs what the tests need and a new machine may lack. Only system packages and rustup components.

use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::{command, report};

/// The program that the Redis tests start, one private server for each test binary.
pub(crate) const SERVER: &str = "redis-server";

/// The oldest major version that has all commands of the scripts.
const OLDEST: u32 = 7;

/// The program that drives the browser of `cargo xtask browser`.
pub(crate) const BROWSER: &str = "chromedriver";

/// A package manager: its program, the arguments that refresh its lists and install packages, and the packages.
pub(crate) struct Manager {
    program: &'static str,
    refresh: &'static [&'static str],
    install: &'static [&'static str],
    server: &'static str,
    browser: &'static [&'static str],
    /// Wine, and the C compiler for Windows.
    pub(crate) windows: &'static [&'static str],
    as_root: bool,
}

const MANAGERS: [Manager; 5] = [
    Manager {
        program: "apt-get",
        refresh: &["update", "-qq"],
        install: &["install", "-y", "-qq", "--no-install-recommends"],
        server: SERVER,
        browser: &["chromium", "chromium-driver"],
        windows: &["gcc-mingw-w64-x86-64", "wine", "wine64"],
        as_root: true,
    },
    Manager {
        program: "dnf",
        refresh: &[],
        install: &["install", "-y"],
        server: "/usr/bin/redis-server",
        browser: &["chromium", "chromedriver"],
        windows: &["mingw64-gcc", "wine-core"],
        as_root: true,
    },
    Manager {
        program: "apk",
        refresh: &[],
        install: &["add", "--no-cache"],
        server: "redis",
        browser: &["chromium", "chromium-chromedriver"],
        windows: &["mingw-w64-gcc", "wine"],
        as_root: true,
    },
    Manager {
        program: "pacman",
        refresh: &[],
        install: &["-Sy", "--noconfirm"],
        server: "redis",
        browser: &["chromium"],
        windows: &["mingw-w64-gcc", "wine"],
        as_root: true,
    },
    Manager {
        program: "brew",
        refresh: &[],
        install: &["install"],
        server: "redis",
        browser: &["--cask", "chromium", "chromedriver"],
        windows: &["mingw-w64", "--cask", "wine-stable"],
        as_root: false,
    },
];

pub(crate) fn run() -> Result<()> {
    report::stage("setup");
    if !command::installed(SERVER) {
        install(SERVER, |manager| vec![manager.server])?;
    }
    // The packages of a system can be older than the tests need.
    require_redis()?;
    if !command::installed(BROWSER)
        && let Err(error) = install(BROWSER, |manager| manager.browser.to_vec())
    {
        report::note(&format!("the web page is not tested in a browser: {error:#}"));
    }
    for (program, component) in [("rustfmt", "rustfmt"), ("cargo-clippy", "clippy")] {
        if !command::installed(program) && command::installed("rustup") {
            command::run(Command::new("rustup").args(["component", "add", component]))?;
        }
        if !command::installed(program) {
            bail!("{component} is missing: install the Rust component of this name");
        }
    }
    Ok(())
}

/// Fails, with advice, when there is no server that the tests can use.
pub(crate) fn require_redis() -> Result<()> {
    if !command::installed(SERVER) {
        bail!("{SERVER} is not installed; the tests need version {OLDEST}.0 or newer. Try: cargo xtask setup");
    }
    let version = command::output(Command::new(SERVER).arg("--version"))?;
    match major(&version) {
        Some(major) if major >= OLDEST => Ok(()),
        _ => bail!("{SERVER} is too old, version {OLDEST}.0 or newer is needed: {}", version.trim()),
    }
}

/// Installs the packages for something.
pub(crate) fn install(name: &str, packages: impl Fn(&Manager) -> Vec<&'static str>) -> Result<()> {
    let by_hand = format!("install {name} by hand and try again");
    let Some(manager) = MANAGERS.iter().find(|m| command::installed(m.program)) else {
        bail!("no known package manager here; {by_hand}");
    };
    let root = !manager.as_root || command::output(Command::new("id").arg("-u"))?.trim() == "0";
    if !root && !command::installed("sudo") {
        bail!("{} needs root and there is no sudo; {by_hand}", manager.program);
    }
    let manage = |arguments: &[&str]| {
        let mut words = if root { vec![manager.program] } else { vec!["sudo", manager.program] };
        words.extend(arguments);
        command::run(Command::new(words[0]).args(&words[1..]).env("DEBIAN_FRONTEND", "noninteractive"))
    };
    if !manager.refresh.is_empty()
        && let Err(error) = manage(manager.refresh)
    {
        // A broken third-party source must not prevent an installation from the other sources.
        report::note(&format!("{error:#}"));
    }
    manage(&[manager.install, &packages(manager)].concat()).context(by_hand)
}

/// Returns the major version from `Redis server v=7.0.15 sha=...`. Valkey uses the same format.
fn major(version: &str) -> Option<u32> {
    version.split_once("v=")?.1.split('.').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_version_is_read_from_what_servers_print() {
        assert_eq!(major("Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64"), Some(7));
        assert_eq!(major("Valkey server v=8.1.1 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64"), Some(8));
        assert_eq!(major("something else"), None);
    }
}
