//! The project's automation: `cargo xtask COMMAND`. Each command has its own file, and this one dispatches to them.
//!
//! This crate doesn't depend on any other workspace crate, so it still runs when they don't compile.

mod agents;
mod api;
mod bench;
mod browser;
mod ci;
mod code_size;
mod command;
mod dist;
mod docs;
mod github;
mod installers;
mod limits;
mod lint;
mod lua;
mod macos;
mod old_git;
mod prerequisites;
mod promtool;
mod python;
mod report;
mod rusqlite;
mod scratch;
mod servers;
mod setup;
mod shared_build;
mod site;
mod soak;
mod test;
mod tidy;
mod verbs;
mod windows;

use std::process::ExitCode;

use anyhow::{Result, bail};

use crate::agents::Which;

const USAGE: &str = "\
cargo xtask test                       installs redis-server if it's missing, and runs the quick Rust tests
cargo xtask test ARG...                runs any of the Rust tests, passing ARGs to `cargo test --workspace`
cargo xtask check                      checks formatting, clippy and docs, and runs the end-to-end and Python tests
cargo xtask ci                         runs `test`, then `check`; every change has to pass this
cargo xtask ci --all                   adds most tests of `land` and `team`, the macOS and Windows code, API
                                       compatibility, full-size tests, other Redis versions, tests that need root, the
                                       packages, agent frameworks and real coding agents
cargo xtask ci --real-agents           adds only agent frameworks and real coding agents
cargo xtask ci STAGE...                runs only these stages
cargo xtask slowest                    lists the slowest tests of the last `test` and `check`
cargo xtask agents [--all]             drives Claude Code and Codex offline; npm installs them under target/ (0.7 GB);
                                       --all adds Gemini CLI, Copilot CLI and opencode (1.4 GB)
cargo xtask browser [ARG...]           tests the dashboard in Chromium, passing ARGs to the tests
cargo xtask pictures                   retakes the README's dashboard screenshots and terminal recording
cargo xtask setup                      installs redis-server and Chromium if they're missing
cargo xtask tidy                       checks the house rules
cargo xtask lua                        checks the syntax of the Lua scripts
cargo xtask macos                      compiles the workspace for macOS and tests the macOS code, without a Mac
cargo xtask windows                    compiles AgentCoord for Windows and tests it under Wine
cargo xtask docs [--check]             writes the generated pages and sources, or checks that they're up to date
cargo xtask site [--serve]             builds the manual as a searchable website in target/site/html; --serve shows it
cargo xtask python [--frameworks] [ARG...]
                                       builds the Python package and tests it; ARGs go to pytest; --frameworks tests the
                                       examples with real agent frameworks instead, which pip installs under target/
cargo xtask dist [--test] [TARGET...]  builds packages into dist/ for each TARGET (default: all; `here`: this platform);
                                       --test installs those that can run here into an empty home directory;
                                       AGENTCOORD_PROFILE=dev is faster to build
cargo xtask bench [--rows TEXT] [--quick] [--all] [--write-docs]
                                       benchmarks against bare backends and other queues; see --help for the options
cargo xtask soak fuzz|histories [--scale N] [--seed S]
                                       runs the fuzzers, or the generated commits, landings and team runs, with N times
                                       as many seeds as `random`; every soak picks a fresh seed unless it's given one
cargo xtask soak differential [--operations N] [--seed S]
                                       runs the differential test on both backends (default: a million operations each)
cargo xtask soak locks [--seconds N] [--processes N] [--seed S]
                                       races processes for locks, kills some with SIGKILL, and checks their histories
cargo xtask soak tasks [--tasks N] [--processes N] [--seed S]
                                       kills workers with SIGKILL, then checks histories and that each task is done once
cargo xtask servers DIR                unpacks Redis 8 and Valkey 8 under DIR (Debian and Ubuntu)";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            report::error(&error);
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[String]) -> Result<()> {
    let Some((name, rest)) = arguments.split_first() else {
        bail!("which command?\n{USAGE}");
    };
    let rest: Vec<&str> = rest.iter().map(String::as_str).collect();
    match (name.as_str(), rest.as_slice()) {
        ("test", [] | ["--setup"]) => ci::test(),
        ("test", ["--setup", rest @ ..] | rest) => test::with_arguments(rest),
        ("check", []) => ci::check(),
        ("ci", rest) => ci::run(rest),
        ("slowest", []) => ci::print_slowest(),
        ("agents", []) => agents::run(Which::Fast),
        ("agents", ["--all"]) => agents::run(Which::All),
        ("browser", rest) => browser::run(rest),
        ("pictures", []) => browser::take_pictures(),
        ("setup", []) => prerequisites::provide().and_then(|()| browser::prepare()),
        ("tidy", []) => tidy::run(),
        ("lua", []) => lua::run(),
        ("macos", []) => macos::run(),
        ("windows", []) => windows::run(),
        ("docs", []) => docs::write(),
        ("docs", ["--check"]) => docs::check(),
        ("site", rest) => site::build(rest),
        ("python", ["--frameworks", rest @ ..]) => python::FRAMEWORKS.run(rest),
        ("python", rest) => python::PACKAGE.run(rest),
        ("dist", ["--test", targets @ ..]) => dist::build(targets).and_then(|()| dist::test()),
        ("dist", targets) => dist::build(targets),
        ("bench", rest) => bench::run(rest),
        ("soak", rest) => soak::run(rest),
        ("servers", [directory]) => servers::run(directory.as_ref()),
        ("help" | "-h" | "--help", _) => {
            report::line(USAGE);
            Ok(())
        }
        _ => bail!("unknown: {}\n{USAGE}", arguments.join(" ")),
    }
}
