//! `windows`: tests AgentCoord for Windows, on Linux under Wine.

use std::fs;

use anyhow::Result;

use crate::command::{self, here};
use crate::{lint, report, setup};

const TARGET: &str = "x86_64-pc-windows-gnu";

/// The C compiler for Windows.
const COMPILER: &str = "x86_64-w64-mingw32-gcc";

/// Names folders with `git.exe` and `pwsh.exe`, as `PATH` does on Windows. No package manager of Linux has them.
const TOOLS: &str = "AGENTCOORD_WINDOWS_TOOLS";

/// A library of Windows that Rust's standard library needs for random numbers, and that older versions of Wine lack.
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

/// Installs Wine, the C compiler, and Rust's standard library for Windows where they are missing.
pub(crate) fn prepare() -> Result<()> {
    if !command::installed("wine") || !command::installed(COMPILER) {
        setup::install("Wine and the compiler mingw-w64", |manager| manager.windows)?;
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

/// Runs the tests of the file engine, with its races and kills, and those of the program.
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
            "not run under Wine: the tests `with_tools`, because {TOOLS} is not set"
        ));
        program.extend(["--", "--skip", "with_tools::"]);
    }
    for tests in [&engine[..], &program] {
        let mut tests = command::cargo(tests);
        tests.env("CARGO_TARGET_X86_64_PC_WINDOWS_GNU_RUNNER", "wine");
        // The test that compares long sequences of operations takes minutes, and does not depend on the system.
        tests.env("AGENTCOORD_DIFFERENTIAL_OPERATIONS", "400");
        // Wine looks for libraries there, keeps its state in the prefix, and otherwise reports what it lacks.
        tests.env("WINEPATH", format!("{};{tools}", folder.display()));
        tests.env("WINEPREFIX", folder.join("prefix")).env("WINEDEBUG", "-all");
        command::run(&mut tests)?;
    }
    Ok(())
}
