//! `dist`: builds the packages of all platforms into `dist/`, on one machine.
//!
//! The templates are in `packaging/`. Their placeholders are filled from Cargo.toml and from the built files.

mod frameworks;
mod mach_o;
mod platform;
mod release;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use self::platform::{PLATFORMS, Platform, Tools, Values};
use self::release::{Release, fill};
use crate::command::{self, empty, here};
use crate::{report, setup};

/// Selects the cargo profile of the programs, also in packaging/python/backend.py.
const PROFILE: &str = "AGENTCOORD_PROFILE";

/// The licenses of the third-party code in the binaries. `pyproject.toml` puts this file in the wheels.
const NOTICES: &str = "THIRD-PARTY-NOTICES.txt";

/// Selects platforms.
type Filter = fn(&Platform) -> bool;

/// The installers and package descriptions that list the archives, each with the platforms that it's for.
const INDEXES: [(&str, Filter); 4] = [
    ("homebrew/agentcoord.rb", |platform| !platform.is_windows()),
    ("mcp/server.json", |_| true),
    ("shell/install.ps1", Platform::is_windows),
    ("shell/install.sh", |platform| !platform.is_windows()),
];

/// The name of this machine's platform.
const HERE: &str = "here";

/// Installs everything that [`check`] needs, so that it skips nothing.
pub(crate) fn prepare() -> Result<()> {
    if !can_try_other_systems()? {
        bail!("trying the packages on other Linux systems needs root and apt-get");
    }
    setup::program("ruby", |_| &["ruby"])?;
    Tools::install("dev", &platforms(&[HERE])?).map(drop)
}

/// Builds this machine's packages without optimization, and tries them.
///
/// Building for the other platforms would take half an hour. Their archives hold a placeholder instead of a binary, so
/// that the installers and the checks still see every platform, as they do in a real release.
pub(crate) fn check() -> Result<()> {
    build_as("dev", &[HERE])?;

    let release = Release::read()?;
    let dist = command::root().join("dist");
    for platform in PLATFORMS.iter().filter(|platform| !platform.is_here()) {
        let placeholder = empty("target/dist/placeholder")?.join(platform.program_name());
        fs::write(&placeholder, "")?;
        write_archive(&placeholder, &dist.join(release.archive(platform)))?;
    }
    write_indexes(&release, &dist, &platforms(&[])?)?;

    // Don't leave files behind that could be mistaken for a release.
    let result = test();
    fs::remove_dir_all(dist)?;
    result
}

/// Builds the packages for these targets; for all when there are none.
pub(crate) fn build(targets: &[&str]) -> Result<()> {
    let profile = std::env::var(PROFILE);
    build_as(profile.as_deref().unwrap_or("dist"), targets)
}

/// Builds the program of this machine as it is published, and returns it.
pub(crate) fn program() -> Result<PathBuf> {
    let here = platforms(&[HERE])?;
    let platform = here.first().context("there are no packages for this machine")?;
    platform.program(&Tools::install("dist", &here)?)?;
    Ok(command::root().join(platform.path()))
}

fn platforms(targets: &[&str]) -> Result<Vec<&'static Platform>> {
    match targets {
        [] => Ok(PLATFORMS.iter().collect()),
        [HERE] => Ok(PLATFORMS.iter().filter(|platform| platform.is_here()).collect()),
        targets => targets.iter().map(|target| Platform::of(target)).collect(),
    }
}

fn build_as(profile: &str, targets: &[&str]) -> Result<()> {
    let platforms = platforms(targets)?;
    let release = Release::read()?;
    let dist = empty("dist")?;
    report::stage("tools");
    let tools = Tools::install(profile, &platforms)?;
    tools.write_notices()?;
    for platform in &platforms {
        report::stage(platform.target);
        platform.program(&tools)?;
        let path = platform.path();
        write_archive(&command::root().join(&path), &dist.join(release.archive(platform)))?;
        npm_package(
            "platform",
            &[&path, NOTICES],
            &[release.values.clone(), platform.values()].concat(),
            &[],
        )?;
        platform.wheels(&tools, &dist, targets == [HERE])?;
    }
    tools.check_macos_wheels(&dist)?;
    report::stage("index");
    write_indexes(&release, &dist, &platforms)?;
    npm_package(
        "agentcoord",
        &["packaging/npm/agentcoord/agentcoord.js", "README.md"],
        &release.values,
        &release.archives(&dist, &platforms)?,
    )
}

fn write_archive(program: &Path, archive: &Path) -> Result<()> {
    let folder = program.parent().context("the binary has no directory")?;
    let name = program.file_name().context("the binary has no name")?;

    let mut tar = here("tar");
    tar.arg("-czf").arg(archive).args(["LICENSE", NOTICES]);
    command::run(tar.arg("-C").arg(folder).arg(name))
}

/// Writes the files that refer to the archives in `dist`.
fn write_indexes(release: &Release, dist: &Path, platforms: &[&Platform]) -> Result<()> {
    for (template, is_for) in INDEXES {
        let selected: Vec<&Platform> = platforms.iter().copied().filter(|platform| is_for(platform)).collect();
        if selected.is_empty() {
            continue;
        }

        let path = command::root().join("packaging").join(template);
        let archives = release.archives(dist, &selected)?;
        let text = fill(&fs::read_to_string(&path)?, &release.values, &archives);
        fs::write(dist.join(path.file_name().context("a template has no name")?), text)?;
    }

    let checksums = fill("@sha256@  @archive@", &[], &release.archives(dist, platforms)?);
    Ok(fs::write(dist.join("SHA256SUMS"), checksums)?)
}

/// Installs each package of `dist/` that runs here into an empty home directory, and runs it.
pub(crate) fn test() -> Result<()> {
    report::stage("install");
    command::run(&mut here("packaging/test.sh"))?;
    command::run(&mut here("packaging/sources.sh"))?;
    if can_try_other_systems()? {
        command::run(&mut here("packaging/systems.sh"))?;
    } else {
        report::note("the other systems are not tried: packaging/systems.sh needs root and apt-get");
    }
    Ok(())
}

fn can_try_other_systems() -> Result<bool> {
    Ok(command::is_root()? && command::installed("apt-get"))
}

/// Packs a package of npm into `dist/`: the description in its folder of `packaging/npm`, and files of the repository.
fn npm_package(folder: &str, files: &[&str], values: &[(&str, String)], archives: &[Values]) -> Result<()> {
    let root = command::root();
    let package = empty(&format!("target/npm/{folder}"))?;
    let description = fs::read_to_string(root.join("packaging/npm").join(folder).join("package.json"))?;
    fs::write(package.join("package.json"), fill(&description, values, archives))?;
    for file in files.iter().chain(&["LICENSE"]) {
        let name = Path::new(file).file_name().context("a file has no name")?;
        fs::copy(root.join(file), package.join(name)).with_context(|| format!("cannot copy {file}"))?;
    }
    command::run(
        here("npm")
            .args(["pack", "--silent", "--pack-destination", "dist"])
            .arg(package),
    )
}
