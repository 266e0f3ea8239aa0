//! Runs the Rust tests.
//!
//! Every test command selects the whole workspace. Cargo unifies features across the selected packages, so selecting
//! fewer would rebuild most dependencies.

use std::process::Command;

use anyhow::{Context, Result};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::{command, lint, report, servers, setup};

/// Runs the models and randomized tests at full size; see `size.rs` in the testkit.
pub(crate) const FULL_SIZE: (&str, &str) = ("AGENTCOORD_TEST_SIZE", "full");

/// Matches the model tests. At full size, [`models`] runs these and [`at_full_size`] runs the [`SIZED`] ones.
const MODELS: &str = "_model::";

/// The modules of the other tests that do more at full size.
const SIZED: [&str; 16] = [
    "conformance::",
    "differential::",
    "fuzz::",
    "histories::",
    "interruptions::",
    "matrix::",
    "races::",
    "random_work::",
    "ranges::",
    "report::",
    "sharing::",
    "simulation::",
    "successors::",
    "task_waits::",
    "ticking::",
    "weeks::",
];

/// The slowest tests, which the README's command leaves to the check tier. It still runs others of each kind.
const SLOW: [&str; 40] = [
    "commits::authorship::",
    "crashes::matrix::",
    "crashes::stopped::",
    "demo_serve::",
    "hooks::every_edit_tool",
    "key_types::",
    "land::dependencies::",
    "land::git_settings::",
    "land::history::",
    "land::main_branch::",
    "land::no_wait::",
    "land::queue::",
    "land::scratch_worktree::",
    "land::setup::",
    "land::task_branches::",
    "land::undoing::",
    "land::waits::",
    "land::while_queued::",
    "land_histories::a_killed_landing",
    "land_histories::tasks::",
    "races::tasks::",
    "released::scripts::",
    "team::agents::",
    "team::closing::",
    "team::dropping::",
    "team::editing::",
    "team::feedback::",
    "team::first_run::",
    "team::machines::",
    "team::outages::",
    "team::records::",
    "team::report::",
    "team::retries::",
    "team::reviewing::",
    "team::runs::",
    "team::simulation::",
    "team::splitting::",
    "team::submodules::",
    "team::tasks::",
    "untrusted::named_pipes",
];

/// The tests whose results depend on the Redis server.
const REDIS: [&str; 19] = [
    // The tests of `agentcoord-redis`.
    "admission::",
    "conformance::",
    "costs::",
    "follower::",
    "namespace::",
    "purge::",
    "scripts::",
    "upgrade::",
    "wakes::",
    // The library's tests. The deployments include TLS, Sentinel and Cluster.
    "backends::",
    "crashes::",
    "deployments::",
    "failover::",
    "races::",
    "reopening::",
    "sharing::",
    "upgrades::",
    // The CLI's tests of backends and outages.
    "store::",
    // Any test that has a variant for each backend, or that names Redis.
    "redis",
];

/// The highest open file limit that every macOS version allows.
const OPEN_FILES: u64 = 10_240;

pub(crate) fn build() -> Result<()> {
    command::run(&mut command::cargo(&["test", "--workspace", "--no-run"]))
}

/// Runs the tests that aren't [`SLOW`], at the quick size unless the environment selects another.
pub(crate) fn quick() -> Result<()> {
    command::run(&mut runner(SLOW.map(|filter| ["--skip", filter]).as_flattened())?)
}

/// Runs the rest.
pub(crate) fn slow() -> Result<()> {
    command::run(&mut runner(&SLOW)?)
}

pub(crate) fn doctests() -> Result<()> {
    command::run(&mut command::cargo(&["test", "--workspace", "--doc"]))
}

/// Checks the models exhaustively.
pub(crate) fn models() -> Result<()> {
    command::run(runner(&[MODELS])?.envs([FULL_SIZE]))
}

/// Runs the [`SIZED`] tests at full size, which gives the randomized tests many more seeds.
pub(crate) fn at_full_size() -> Result<()> {
    command::run(runner(&SIZED)?.envs([FULL_SIZE]).env("NEXTEST_PROFILE", "full"))
}

/// Runs the [`REDIS`] tests once for each of the other servers. The first two tiers run them on the system's Redis.
pub(crate) fn on_each_server() -> Result<()> {
    let filters = [&REDIS[..], &["--skip", "::sqlite::", "--skip", MODELS]].concat();

    for server in servers::list()?.split(',') {
        let path = servers::put_on_path(server.trim())?;
        let version = command::output(Command::new(setup::SERVER).arg("--version").env("PATH", &path))?;
        report::stage(version.trim());

        command::run(runner(&filters)?.env("PATH", &path).env_remove(servers::VARIABLE))?;
    }
    Ok(())
}

/// Runs the tests that need root or user namespaces.
pub(crate) fn privileged() -> Result<()> {
    with_arguments(&["--test", "privileged"])
}

/// Lints and runs the README's first command, which has a build of its own.
pub(crate) fn demo() -> Result<()> {
    lint::clippy_without_features()?;
    command::run(&mut command::cargo(&["demo"]))
}

/// Runs `cargo test` with the caller's arguments.
pub(crate) fn with_arguments(arguments: &[&str]) -> Result<()> {
    setup::for_tests()?;
    raise_open_file_limit()?;
    command::run(command::cargo(&["test", "--workspace"]).args(arguments))
}

/// Returns the command that runs the tests matching libtest-style `filters`.
///
/// nextest runs tests from all binaries at once. Plain `cargo test` is a little slower, because it finishes one binary
/// before it starts the next.
fn runner(filters: &[&str]) -> Result<Command> {
    raise_open_file_limit()?;

    let threads = format!("--test-threads={}", parallel_tests());
    let mut runner = if command::installed("cargo-nextest") {
        command::cargo(&["nextest", "run", "--workspace", "--no-fail-fast", &threads, "--"])
    } else {
        command::cargo(&[
            "test",
            "--workspace",
            "--tests",
            "--no-fail-fast",
            "--",
            "--quiet",
            &threads,
        ])
    };
    runner.args(filters);
    Ok(runner)
}

/// Lets this process and its children open [`OPEN_FILES`] files, or as many as the hard limit allows.
///
/// Under `cargo test`, the tests of a binary share one process, and together they exceed the usual default of 1,024.
fn raise_open_file_limit() -> Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.map_or(OPEN_FILES, |maximum| maximum.min(OPEN_FILES));
    if limit.current.is_some_and(|current| current < wanted) {
        setrlimit(
            Resource::Nofile,
            Rlimit {
                current: Some(wanted),
                ..limit
            },
        )
        .context("could not raise the open file limit")?;
    }
    Ok(())
}

/// Returns how many tests run at once. Many of them wait for a lease or a timeout, so it's more than one per core.
fn parallel_tests() -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    (4 * cores).min(cores + 16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_test_that_has_two_sizes_runs_at_full_size() {
        let search = ["grep", "-lE", r"\bsize::(pick|is_full|\{)", "--", "crates"];
        let files = command::output(command::here("git").args(search)).expect("some tests have two sizes");

        for file in files.lines() {
            // The testkit's cases run as conformance tests.
            let modules = file
                .replace("/src/cases/", "/conformance/")
                .replace(".rs", "/")
                .replace('/', "::");
            let is_selected = SIZED.iter().chain(&[MODELS]).any(|filter| modules.contains(filter));
            assert!(is_selected, "add the module of {file} to `SIZED`");
        }
    }

    #[test]
    fn the_testkit_reads_the_variable_that_selects_the_full_size() {
        let source = std::fs::read_to_string(command::root().join("crates/agentcoord-testkit/src/size.rs"));
        let source = source.expect("the testkit's size module");
        assert!(source.contains(&format!("{:?}", FULL_SIZE.0)) && source.contains(&format!("Ok({:?})", FULL_SIZE.1)));
    }
}
