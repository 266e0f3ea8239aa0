//! `windows`: tests the Windows build on Linux, under Wine.

use std::fs;

use anyhow::Result;

use crate::command::{self, here};
use crate::{lint, report, setup};

const TARGET: &str = "x86_64-pc-windows-gnu";

/// The C compiler for Windows.
const COMPILER: &str = "x86_64-w64-mingw32-gcc";

/// Starts Wine without address randomization. Otherwise its heap occasionally covers a page that Windows needs at a fixed
/// address, and the process fails to start. Only Wine's preloader prevents that, and Debian doesn't ship it.
const RUNNER: &str = if cfg!(target_os = "linux") {
    "setarch --addr-no-randomize wine"
} else {
    "wine"
};

/// The variable that lists the directories containing `git.exe` and `pwsh.exe`, in Windows `PATH` format. No Linux
/// package manager provides them.
const TOOLS: &str = "AGENTCOORD_WINDOWS_TOOLS";

/// A Windows DLL that Rust's standard library needs for random numbers, and that older Wine versions lack.
const RANDOM: &str = r"
#include <windows.h>
BOOLEAN NTAPI SystemFunction036(PVOID, ULONG);
__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE data, SIZE_T size) { return SystemFunction036(data, (ULONG)size); }
";

pub(crate) fn run() -> Result<()> {
    prepare()?;
    check()?;
    test()
}

/// Installs Wine, the C compiler and Rust's standard library for Windows, if they're missing.
pub(crate) fn prepare() -> Result<()> {
    if !command::installed("wine") || !command::installed(COMPILER) {
        setup::install("Wine and the mingw-w64 compiler", |manager| manager.windows)?;
    }
    add_target()
}

pub(crate) fn add_target() -> Result<()> {
    setup::rust_target(TARGET)
}

/// Compiles the libraries and programs for Windows, without linking them.
pub(crate) fn check() -> Result<()> {
    // xtask itself only runs on Unix.
    lint::clippy_for(TARGET, &["--exclude", "xtask"])
}

/// Runs the SQLite backend's tests, including those that race and kill processes, and the CLI's tests.
pub(crate) fn test() -> Result<()> {
    let folder = command::root().join("target/wine");
    fs::create_dir_all(&folder)?;
    fs::write(folder.join("random.c"), RANDOM)?;
    let library = ["-shared", "-o", "bcryptprimitives.dll", "random.c", "-ladvapi32"];
    command::run(here(COMPILER).args(library).current_dir(&folder))?;
    let engine = [
        "test",
        "--target",
        TARGET,
        "--package",
        "agentcoord-system",
        "--package",
        "agentcoord-fs",
    ];
    let mut program = vec![
        "test",
        "--target",
        TARGET,
        "--package",
        "agentcoord-cli",
        "--test",
        "everywhere",
    ];
    let tools = std::env::var(TOOLS).unwrap_or_default();
    if tools.is_empty() {
        report::note(&format!(
            "skipping the `with_tools` tests under Wine, because {TOOLS} is not set"
        ));
        program.extend(["--", "--skip", "with_tools::"]);
    }
    for tests in [&engine[..], &program] {
        let mut tests = command::cargo(tests);
        tests.env("CARGO_TARGET_X86_64_PC_WINDOWS_GNU_RUNNER", RUNNER);
        // The test that compares long operation sequences takes minutes, and isn't platform-specific.
        tests.env("AGENTCOORD_DIFFERENTIAL_OPERATIONS", "400");
        // These tell Wine where to find libraries and keep its state, and silence its warnings about missing features.
        tests.env("WINEPATH", format!("{};{tools}", folder.display()));
        tests.env("WINEPREFIX", folder.join("prefix")).env("WINEDEBUG", "-all");
        command::run(&mut tests)?;
    }
    Ok(())
}
