//! Runs a selection of the workspace's tests, with nextest if it's installed.
//!
//! nextest runs tests from all binaries at once. Without it, the binaries run one after another, which is a little
//! slower. `cargo test` can't do that for us, because it passes the same filters to every binary.

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::filter::Filter;
use crate::{command, report};

/// Selects the test binaries that `cargo test` runs by default. Without this, it would also build every example.
const QUICK_BINARIES: &str = "--tests";

/// Also selects the slow ones, which have `test = false`: the CLI's `it`, and those named `slow`. Cargo would ignore
/// their names beside `--tests`, so this has to list the others too.
const ALL_BINARIES: [&str; 6] = [
    "--lib",
    "--bins",
    "--test=everywhere",
    "--test=it",
    "--test=journeys",
    "--test=slow",
];

/// Which tests to run, and how.
pub(super) struct Runner<'a> {
    /// A test runs if any of these selects it.
    filters: Vec<Filter<'a>>,
    targets: &'a [&'a str],
    variables: Vec<(&'static str, OsString)>,
}

impl<'a> Runner<'a> {
    pub(super) fn new(filters: &[Filter<'a>]) -> Self {
        Self {
            filters: filters.to_vec(),
            targets: &ALL_BINARIES,
            variables: Vec::new(),
        }
    }

    pub(super) fn without_slow_binaries(self) -> Self {
        let targets = &[QUICK_BINARIES];
        Self { targets, ..self }
    }

    pub(super) fn env(mut self, name: &'static str, value: impl Into<OsString>) -> Self {
        self.variables.push((name, value.into()));
        self
    }

    pub(super) fn envs(self, variables: impl IntoIterator<Item = (&'static str, impl Into<OsString>)>) -> Self {
        variables
            .into_iter()
            .fold(self, |runner, (name, value)| runner.env(name, value))
    }

    pub(super) fn run(self) -> Result<()> {
        if command::installed("cargo-nextest") {
            self.run_with_nextest()
        } else {
            self.run_each_binary()
        }
    }

    fn run_with_nextest(self) -> Result<()> {
        let mut nextest = command::cargo(&["nextest", "run", "--workspace", "--no-fail-fast", &threads_option()]);
        for filter in &self.filters {
            nextest.args(["-E", &filter.for_nextest()]);
        }
        command::run(nextest.args(self.targets).envs(self.variables))
    }

    fn run_each_binary(self) -> Result<()> {
        let mut build = command::cargo(&[
            "test",
            "--workspace",
            "--no-run",
            "--message-format=json-render-diagnostics",
        ]);
        let artifacts = command::parse_artifacts(&command::output(build.args(self.targets))?);
        let binaries: Vec<&Value> = artifacts
            .iter()
            .filter(|artifact| artifact["profile"]["test"] == true)
            .collect();
        ensure!(!binaries.is_empty(), "cargo built no tests");

        let mut failed = Vec::new();
        for binary in binaries {
            let source = read_path(&binary["target"]["src_path"])?;
            let name = source.strip_prefix(command::root()).unwrap_or(source).to_string_lossy();
            let package = read_path(&binary["manifest_path"])?.with_file_name("");

            for selection in self.filters.iter().filter_map(|filter| filter.for_libtest(source)) {
                report::line(&format!("Running {name}"));
                let mut tests = Command::new(read_path(&binary["executable"])?);
                tests.args(["--quiet", &threads_option()]).args(selection);
                if let Err(error) = command::run(tests.current_dir(&package).envs(self.variables.clone())) {
                    report::error(&error);
                    failed.push(name.clone());
                }
            }
        }
        ensure!(failed.is_empty(), "tests failed in {}", failed.join(", "));
        Ok(())
    }
}

fn read_path(value: &Value) -> Result<&Path> {
    value.as_str().map(Path::new).context("cargo left out a test's path")
}

/// Says how many tests run at once. Many of them wait for a lease or a timeout, so it's more than one per core.
fn threads_option() -> String {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    format!("--test-threads={}", (4 * cores).min(cores + 16))
}
