//! `servers DIR`: unpacks Redis 8 and Valkey 8 alongside the system's Redis, so that the tests can run on all three.
//!
//! The Debian trixie packages and their libraries are downloaded from this machine's configured mirror. Nothing outside
//! DIR is changed, and no server is started.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::{command, report, setup};

/// The variable that lists the servers for the `servers` stage, separated by commas.
pub(crate) const VARIABLE: &str = "AGENTCOORD_TEST_SERVERS";

const RELEASE: &str = "trixie";
const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";

/// Each wrapper's name, and the program that it starts.
const PROGRAMS: [(&str, &str); 4] = [
    ("redis8-server", "redis-server"),
    ("redis8-cli", "redis-cli"),
    ("valkey8-server", "valkey-server"),
    ("valkey8-cli", "valkey-cli"),
];

const PACKAGES: [&str; 15] = [
    "redis-server",
    "redis-tools",
    "valkey-server",
    "valkey-tools",
    "libatomic1",
    "libc6",
    "libcap2",
    "libgcc-s1",
    "libjemalloc2",
    "liblzf1",
    "libssl3t64",
    "libstdc++6",
    "libsystemd0",
    "libzstd1",
    "zlib1g",
];

pub(crate) fn run(directory: &Path) -> Result<()> {
    let list = unpack(directory)?;
    report::line(&format!("{VARIABLE}={list}"));
    Ok(())
}

/// Returns the servers that [`VARIABLE`] names, or else the unpacked ones.
pub(crate) fn list() -> Result<String> {
    std::env::var(VARIABLE).or_else(|_| unpack(&command::root().join("target/servers")))
}

/// Returns a `PATH` on which `redis-server` is this server, so that every test starts it, however the test does that.
pub(crate) fn put_on_path(server: &str) -> Result<OsString> {
    let program = command::find(server)
        .with_context(|| format!("{VARIABLE} names `{server}`, which isn't an absolute path or on the PATH"))?;
    let directory = command::empty("target/servers/selected")?;
    std::os::unix::fs::symlink(program, directory.join(setup::SERVER))?;

    let path = command::path();
    let directories = std::iter::once(directory).chain(std::env::split_paths(&path));
    Ok(std::env::join_paths(directories)?)
}

/// Unpacks the servers if necessary, and returns the value for [`VARIABLE`].
pub(crate) fn unpack(directory: &Path) -> Result<String> {
    fs::create_dir_all(directory)?;
    let directory = directory.canonicalize()?;
    let servers: Vec<PathBuf> = PROGRAMS
        .iter()
        .filter(|(name, _)| name.ends_with("-server"))
        .map(|(n, _)| directory.join("bin").join(n))
        .collect();
    if !servers.iter().all(|server| starts(server)) {
        fetch(&directory, &PACKAGES)?;
        wrap(&directory)?;
        if let Some(broken) = servers.iter().find(|server| !starts(server)) {
            bail!("{} was unpacked but does not start", broken.display());
        }
    }
    let list: Vec<String> = servers.iter().map(|server| server.display().to_string()).collect();
    Ok(list.join(","))
}

fn starts(server: &Path) -> bool {
    command::output(Command::new(server).arg("--version")).is_ok()
}

/// Downloads Debian packages, and unpacks them in the `root` folder of `directory`.
pub(crate) fn fetch(directory: &Path, packages: &[&str]) -> Result<()> {
    if !command::installed("apt-get") || !command::installed("dpkg") {
        bail!("unpacking Debian packages requires apt-get and dpkg");
    }
    for part in ["apt/lists/partial", "apt/cache/archives/partial", "deb", "root"] {
        fs::create_dir_all(directory.join(part))?;
    }
    let sources = directory.join("apt/sources.list");
    fs::write(
        &sources,
        format!("deb [signed-by={KEYRING}] {} {RELEASE} main\n", mirror()?),
    )?;
    let apt = || {
        let mut apt = Command::new("apt-get");
        apt.current_dir(directory.join("deb")).arg("-qq");
        for (option, value) in [
            ("Dir::Etc::sourcelist", sources.display().to_string()),
            ("Dir::Etc::sourceparts", "-".to_owned()),
            ("Dir::State::Lists", directory.join("apt/lists").display().to_string()),
            ("Dir::Cache", directory.join("apt/cache").display().to_string()),
            ("Dir::State::status", "/dev/null".to_owned()),
            // As root, apt would download as another user, which may have no access to DIR.
            ("APT::Sandbox::User", "root".to_owned()),
        ] {
            apt.arg("-o").arg(format!("{option}={value}"));
        }
        apt
    };
    command::output(apt().arg("update"))?;
    command::output(apt().arg("download").args(packages))?;
    for package in fs::read_dir(directory.join("deb"))? {
        command::output(
            Command::new("dpkg")
                .arg("-x")
                .arg(package?.path())
                .arg(directory.join("root")),
        )?;
    }
    Ok(())
}

/// Returns the Debian mirror that apt is configured for on this machine.
fn mirror() -> Result<String> {
    // There's no release info until root has run `apt-get update`.
    let arguments = ["indextargets", "--no-release-info", "--format", "$(SITE)"];
    let sites = command::output(Command::new("apt-get").args(arguments))?;
    let debian = sites
        .lines()
        .find(|site| site.trim_end_matches('/').ends_with("/debian"));
    debian.map(str::to_owned).context("apt has no Debian mirror configured")
}

/// Writes wrappers that start each program with its own release's loader and libraries.
fn wrap(directory: &Path) -> Result<()> {
    let root = directory.join("root");
    let (loader, libraries) = match std::env::consts::ARCH {
        "x86_64" => ("usr/lib64/ld-linux-x86-64.so.2", "usr/lib/x86_64-linux-gnu"),
        "aarch64" => ("usr/lib/ld-linux-aarch64.so.1", "usr/lib/aarch64-linux-gnu"),
        other => bail!("unsupported architecture: {other}"),
    };
    fs::create_dir_all(directory.join("bin"))?;
    for (name, program) in PROGRAMS {
        let wrapper = directory.join("bin").join(name);
        let loader = root.join(loader);
        let libraries = root.join(libraries);
        let program = root.join("usr/bin").join(program);
        let text = format!(
            "#!/bin/sh\nexec '{}' --library-path '{}' '{}' \"$@\"\n",
            loader.display(),
            libraries.display(),
            program.display()
        );
        fs::write(&wrapper, text)?;
        fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755))?;
    }
    Ok(())
}
