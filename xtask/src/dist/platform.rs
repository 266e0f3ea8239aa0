//! The platforms that have packages, and how their programs and wheels are built on one machine. The compiler `zig`
//! links for all but Windows: <https://github.com/rust-cross/cargo-zigbuild>.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::{frameworks, mach_o};
use crate::command::{self, empty};
use crate::python::Environment;
use crate::windows;

/// The folder of the program, where maturin takes it from for the wheels.
const SCRIPTS: &str = "target/agentcoord.data/scripts";

/// These are pinned, so that a release is built with versions that have already built every platform.
const BUILD_TOOLS: [&str; 3] = ["cargo-zigbuild==0.24.1", "maturin==1.17.0", "ziglang==0.17.1"];

/// The licenses of the C runtimes that are linked into released binaries, as paths in the `ziglang` package.
const RUNTIME_LICENSES: [&str; 3] = ["LICENSE", "lib/libc/mingw/COPYING", "lib/libc/musl/COPYRIGHT"];

/// Placeholders of templates, and their values.
pub(super) type Values = Vec<(&'static str, String)>;

/// A system and a processor.
pub(super) struct Platform {
    /// Its name in Rust, which is that of the program's archive.
    pub(super) target: &'static str,
    /// The name of the system in Node.
    os: &'static str,
    /// The name of the processor in Node.
    cpu: &'static str,
    /// The targets of the native module of the wheels, and the tags of the wheels.
    modules: &'static [(&'static str, &'static str)],
}

/// The programs for Linux are static, so each runs on every distribution. A Python module cannot be static: there is one
/// for each C library.
pub(super) const PLATFORMS: [Platform; 5] = [
    Platform {
        target: "x86_64-unknown-linux-musl",
        os: "linux",
        cpu: "x64",
        modules: &[
            ("x86_64-unknown-linux-gnu", "manylinux_2_17"),
            ("x86_64-unknown-linux-musl", "musllinux_1_2"),
        ],
    },
    Platform {
        target: "aarch64-unknown-linux-musl",
        os: "linux",
        cpu: "arm64",
        modules: &[
            ("aarch64-unknown-linux-gnu", "manylinux_2_17"),
            ("aarch64-unknown-linux-musl", "musllinux_1_2"),
        ],
    },
    Platform {
        target: "x86_64-apple-darwin",
        os: "darwin",
        cpu: "x64",
        modules: &[("x86_64-apple-darwin", "pypi")],
    },
    Platform {
        target: "aarch64-apple-darwin",
        os: "darwin",
        cpu: "arm64",
        modules: &[("aarch64-apple-darwin", "pypi")],
    },
    Platform {
        target: "x86_64-pc-windows-gnu",
        os: "win32",
        cpu: "x64",
        modules: &[("x86_64-pc-windows-gnu", "pypi")],
    },
];

impl Platform {
    /// Returns the platform of a target in Rust's words.
    pub(super) fn of(target: &str) -> Result<&'static Self> {
        PLATFORMS
            .iter()
            .find(|platform| platform.target == target)
            .with_context(|| {
                let known: Vec<&str> = PLATFORMS.iter().map(|platform| platform.target).collect();
                format!(
                    "there are no packages for `{target}`; the targets are {}",
                    known.join(", ")
                )
            })
    }

    /// Returns whether its packages run on this machine.
    pub(super) fn is_here(&self) -> bool {
        let cpu = if cfg!(target_arch = "aarch64") { "arm64" } else { "x64" };
        let os = if cfg!(target_os = "macos") {
            "darwin"
        } else {
            std::env::consts::OS
        };
        (self.os, self.cpu) == (os, cpu)
    }

    pub(super) fn values(&self) -> Values {
        vec![
            ("@target@", self.target.to_owned()),
            ("@cpu@", self.cpu.to_owned()),
            ("@os@", self.os.to_owned()),
        ]
    }

    /// Returns whether this is Windows. mingw-w64 links its binaries, because `zig` lacks libraries that they import.
    pub(super) fn is_windows(&self) -> bool {
        self.os == "win32"
    }

    pub(super) fn program_name(&self) -> &'static str {
        if self.is_windows() {
            "agentcoord.exe"
        } else {
            "agentcoord"
        }
    }

    /// Returns the binary's path, relative to the repository root.
    pub(super) fn path(&self) -> String {
        format!("{SCRIPTS}/{}", self.program_name())
    }

    /// Returns the cargo option that keeps a package's symbols on macOS, where stripping can break it; see [`mach_o`].
    fn strip_override(&self, tools: &Tools, package: &str) -> Option<String> {
        let profile = &tools.profile;
        (self.os == "darwin").then(|| format!("--config=profile.{profile}.package.{package}.strip=false"))
    }

    /// Builds the program, and puts it at its [`Platform::path`].
    pub(super) fn program(&self, tools: &Tools) -> Result<()> {
        let build = [
            if self.is_windows() { "build" } else { "zigbuild" },
            "--locked",
            "--package",
            "agentcoord-cli",
            "--profile",
            &tools.profile,
            "--target",
            self.target,
        ];
        let mut cargo = tools.call(command::cargo(&build));
        command::run(cargo.args(self.strip_override(tools, "agentcoord-cli")))?;
        // Cargo has another name for the folder of this profile.
        let folder = if tools.profile == "dev" {
            "debug"
        } else {
            &tools.profile
        };
        let built = tools.target.join(self.target).join(folder);
        let program = empty(SCRIPTS)?.join(self.program_name());
        std::fs::copy(built.join(self.program_name()), &program).context("cargo did not build the binary")?;

        if self.os == "darwin" {
            mach_o::check(&program)?;
        }
        Ok(())
    }

    /// Builds the wheels with the program that [`Platform::program`] has built; with `here`, only that for this machine's C library.
    pub(super) fn wheels(&self, tools: &Tools, dist: &Path, here: bool) -> Result<()> {
        let other = if cfg!(target_env = "musl") { "gnu" } else { "musl" };
        for (target, tag) in self
            .modules
            .iter()
            .filter(|(target, _)| !here || !target.ends_with(other))
        {
            let mut maturin = tools.call(tools.environment.program("maturin"));
            maturin.args([
                "build",
                "--quiet",
                "--locked",
                "--profile",
                &tools.profile,
                "--target",
                target,
            ]);
            if !self.is_windows() {
                maturin.arg("--zig");
            }
            maturin.args(self.strip_override(tools, "agentcoord-python"));
            command::run(maturin.args(["--compatibility", tag, "--out"]).arg(dist))?;
        }
        Ok(())
    }
}

/// What builds for other platforms.
pub(super) struct Tools {
    environment: Environment,
    /// Describes the frameworks of macOS.
    sdk: PathBuf,
    profile: String,
    target: PathBuf,
}

impl Tools {
    /// Installs them, and Rust's standard libraries for these platforms.
    pub(super) fn install(profile: &str, platforms: &[&Platform]) -> Result<Self> {
        let target = command::root().join("target");
        if platforms.iter().any(|platform| platform.is_windows()) {
            windows::prepare()?;
        }
        let environment = Environment(target.join("dist/tools"));
        environment.install(false, &BUILD_TOOLS)?;
        let targets = platforms
            .iter()
            .flat_map(|p| p.modules.iter().map(|(target, _)| *target).chain([p.target]));
        command::run(command::here("rustup").args(["target", "add"]).args(targets))
            .context("Rust's standard libraries for other platforms need rustup")?;
        Ok(Self {
            environment,
            sdk: frameworks::write(&target.join("dist/macos"))?,
            profile: profile.to_owned(),
            target,
        })
    }

    /// Writes [`super::NOTICES`].
    pub(super) fn write_notices(&self) -> Result<()> {
        let find_zig = ["-c", "import ziglang; print(ziglang.__path__[0])"];
        let zig = PathBuf::from(command::output(self.environment.program("python").args(find_zig))?.trim());
        let licenses = RUNTIME_LICENSES.map(|path| zig.join(path));

        let mut python = self.environment.program("python");
        command::run(python.arg("packaging/python/notices.py").args(licenses))
    }

    /// Checks the native module in each wheel for macOS. Maturin links it with its own copy of cargo-zigbuild.
    pub(super) fn check_macos_wheels(&self, dist: &Path) -> Result<()> {
        for wheel in std::fs::read_dir(dist)? {
            let wheel = wheel?;
            if !wheel.file_name().to_string_lossy().contains("-macosx_") {
                continue;
            }

            let unpacked = empty("target/dist/wheel")?;
            let mut python = self.environment.program("python");
            command::run(python.args(["-m", "zipfile", "-e"]).arg(wheel.path()).arg(&unpacked))?;
            mach_o::check(&unpacked.join("agentcoord/_native.abi3.so"))?;
        }
        Ok(())
    }

    fn call(&self, mut command: Command) -> Command {
        command
            .env("PATH", self.environment.path())
            .env("CARGO_TARGET_DIR", &self.target)
            .env("MACOSX_DEPLOYMENT_TARGET", format!("{}.0", mach_o::OLDEST_MACOS))
            .env("SDKROOT", &self.sdk);
        command
    }
}
