//! Runs the Rust tests.
//!
//! Every test command selects the whole workspace, or at least the CLI, which depends on nearly all of it. Cargo unifies
//! features across the selected packages, so selecting fewer would rebuild most dependencies.

mod filter;
mod runner;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::process::Command;

use anyhow::{Context, Result};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use self::filter::Filter;
use self::runner::Runner;
use crate::tidy::tree::Tree;
use crate::{command, lint, prerequisites, report, scratch, servers, setup};

/// Runs the models and randomized tests at full size; see `size.rs` in the testkit.
pub(crate) const FULL_SIZE: (&str, &str) = ("AGENTCOORD_TEST_SIZE", "full");

/// Matches the model tests. At full size, [`models`] runs these and [`at_full_size`] runs the rest.
const MODELS: &str = "_model::";

/// The tests that feed generated text or data to a library. They take their seeds from `size::seeds`.
pub(crate) const FUZZERS: [&str; 7] = [
    "differential::commands_that_only_read",
    "differential::prediction_lists",
    "fuzz::",
    "random_work::",
    "tenants::random_trouble",
    "ticking::only_the_marks",
    "workflow_oracle::",
];

/// The tests that take the CLI through generated commits, landings and runs. They also use `size::seeds`.
pub(crate) const HISTORIES: [&str; 4] = [
    "histories::",
    "reviews::every_view_is_right_in_random",
    "simulation::",
    "weeks::",
];

/// The other tests that do more at full size, each as its module and the start of its name.
const SIZED: [&str; 17] = [
    "conformance::scripts_agree",
    "conformance::sqlite_matches",
    "differential::derived_rows",
    "groups::no_group_exceeds",
    "interruptions::killed_landings",
    "many_steps::",
    "matrix::",
    "races::",
    "ranges::",
    "report::history_survives_failover",
    "reviews::every_view_is_right_in_common",
    "saved_steps::restart_cancels",
    "sharing::hundreds_of_sessions",
    "snoozing::snoozed_tasks_survive",
    "subtasks::cancelling_a_task",
    "successors::every_message",
    "task_waits::all_waits_share",
];

const CLI: &str = "agentcoord-cli";

/// The other kinds of test that the first tier leaves to the check tier, along with the [`FUZZERS`] and the [`SIZED`]
/// tests. These are too few in their crates to pay for a `slow` binary.
const SLOW: [&str; 6] = [
    "_model",
    "costs::",
    "differential::",
    "failover::",
    "oracle::",
    "tidy::",
];

/// The end-to-end tests of `land` and `team`. There are hundreds, so they have a stage in the full tier.
const LAND_AND_TEAM: [&str; 3] = ["land::", "land_histories::", "team::"];

/// The ones among them that the check tier runs too: one seed of each oracle, and the runs that releases have stored.
const LAND_AND_TEAM_SAMPLE: Filter<'_> = Filter::only(&[
    "land_histories::",
    "released::team::",
    "team::reviews::every_view_is_right_in_random",
    "team::simulation::",
    "team::weeks::",
])
.except(&["known_hard"])
.within(CLI);

/// The tests that break a rule on purpose, to show that a model would notice. Only [`models`] runs them.
const MODEL_GUARDS: [&str; 2] = ["_model::without_", "_model::guards::without_"];

/// The tests whose results depend on the Redis server. The exceptions never start one.
const REDIS: [Filter<'_>; 4] = [
    Filter::ALL.within("agentcoord-redis"),
    // The deployments include TLS, Sentinel and Cluster. `redis` also matches any test's variant for that backend.
    Filter::only(&[
        "backends::",
        "crashes::",
        "deployments::",
        "failover::",
        "races::",
        "redis",
        "reopening::",
        "sharing::",
        "upgrades::",
    ])
    .except(&[
        "::sqlite::",
        "_on_files",
        "child_process_",
        "races::evidence::",
        "upgrades::sqlite",
    ])
    .within("agentcoord"),
    Filter::only(&["redis", "store::"])
        .except(&[
            "::sqlite::",
            "store::backups::",
            "store::upkeep::",
            "unreachable_redis_backend",
        ])
        .within(CLI),
    // The tests of the other crates that start a server.
    Filter::only(&[
        "redis_server::",
        "typed::tests::sqlite_and_redis",
        "upgrade::tests::machine_whose",
    ]),
];

/// The end-to-end tests of the hooks, apart from the ones for trial merges and landings, which need git 2.38.
const HOOKS: Filter<'_> = Filter::only(&["hooks::", "hooks_events::", "protection::", "released::snapshots::"])
    .except(&["land"])
    .within(CLI);

/// The highest open file limit that every macOS version allows.
const OPEN_FILES: u64 = 10_240;

pub(crate) fn build() -> Result<()> {
    command::run(&mut command::cargo(&["test", "--workspace", "--tests", "--no-run"]))
}

/// Runs the first tier's tests, at the quick size unless the environment selects another.
pub(crate) fn quick() -> Result<()> {
    let slow = list_slow();
    let filters = [Filter::ALL.except(&slow).outside(CLI), Filter::ALL.within(CLI)];
    let mut tests = runner(&filters)?.without_slow_binaries().envs(scratch::in_memory());
    if command::installed(setup::SERVER) && setup::require_redis().is_err() {
        // With a server that's too old, many tests would wait for their deadlines. Without one, they fail at once.
        tests = tests.env("PATH", servers::put_on_path("false")?);
    }
    tests.run()
}

/// Runs the rest, apart from the [`MODEL_GUARDS`] and most of [`LAND_AND_TEAM`].
pub(crate) fn slow() -> Result<()> {
    run_end_to_end(&[
        Filter::only(&list_slow()).except(&MODEL_GUARDS).outside(CLI),
        Filter::ALL.except(&MODEL_GUARDS).in_binary("slow"),
        Filter::ALL.except(&LAND_AND_TEAM).within(CLI).in_binary("it"),
        LAND_AND_TEAM_SAMPLE,
    ])
}

/// Lists the tests outside the CLI that the first tier leaves to the check tier.
fn list_slow() -> Vec<&'static str> {
    [&SLOW[..], &FUZZERS, &SIZED].concat()
}

/// Runs all the end-to-end tests of `land` and `team`.
pub(crate) fn land_and_team() -> Result<()> {
    run_end_to_end(&[Filter::only(&LAND_AND_TEAM).within(CLI)])
}

fn run_end_to_end(filters: &[Filter<'_>]) -> Result<()> {
    prerequisites::require_tools(&["pgrep"])?;
    runner(filters)?.envs(scratch::in_memory()).run()
}

pub(crate) fn doctests() -> Result<()> {
    // Rustdoc takes half a second to find nothing in a crate. The CLI and xtask keep the features of the other builds.
    let mut packages = BTreeSet::from([CLI, "xtask"]);
    let tree = Tree::read()?;
    for file in tree.rust().filter(|file| may_have_doctests(&file.text)) {
        packages.extend(
            file.path
                .strip_prefix("crates/")
                .and_then(|path| path.split('/').next()),
        );
    }

    let options = packages.iter().map(|name| format!("--package={name}"));
    command::run(command::cargo(&["test", "--doc"]).args(options))
}

/// Returns whether a source file includes a page in its documentation, or has a code block there that may be Rust.
fn may_have_doctests(source: &str) -> bool {
    let comments = source
        .lines()
        .map(str::trim_start)
        .filter_map(|line| line.strip_prefix("///").or(line.strip_prefix("//!")));
    let mut openings = comments
        .filter_map(|comment| comment.trim().strip_prefix("```"))
        .step_by(2);

    source.contains("doc = include_str!") || openings.any(|language| !["ini", "json", "text"].contains(&language))
}

/// Checks the models exhaustively.
pub(crate) fn models() -> Result<()> {
    full_size_runner(&[MODELS])?.run()
}

/// Runs the other tests that have two sizes at full size, which gives the randomized ones more seeds.
pub(crate) fn at_full_size() -> Result<()> {
    full_size_runner(&[&FUZZERS[..], &HISTORIES, &SIZED].concat())?.run()
}

/// Runs tests at full size, with variables that choose their seeds.
pub(crate) fn with_seeds(tests: &[&str], variables: &[(&'static str, String)]) -> Result<()> {
    full_size_runner(tests)?.envs(variables.to_vec()).run()
}

fn full_size_runner<'a>(tests: &'a [&'a str]) -> Result<Runner<'a>> {
    Ok(runner(&[Filter::only(tests)])?
        .env(FULL_SIZE.0, FULL_SIZE.1)
        .env("NEXTEST_PROFILE", "full")
        .envs(scratch::in_memory()))
}

/// Runs the [`REDIS`] tests once for each of the other servers. The first two tiers run them on the system's Redis.
pub(crate) fn on_each_server() -> Result<()> {
    for server in servers::list()?.split(',') {
        let path = servers::put_on_path(server.trim())?;
        let version = command::output(Command::new(setup::SERVER).arg("--version").env("PATH", &path))?;
        report::stage(version.trim());

        runner(&REDIS)?.env("PATH", path).env(servers::VARIABLE, "").run()?;
    }
    Ok(())
}

/// Runs the tests of the [`HOOKS`] with the programs on `path`.
pub(crate) fn hooks_with_path(path: OsString) -> Result<()> {
    runner(&[HOOKS])?.env("PATH", path).envs(scratch::in_memory()).run()
}

/// Runs the tests that need root or user namespaces.
pub(crate) fn privileged() -> Result<()> {
    with_arguments(&["--test", "privileged"])
}

/// Lints the smallest build of the CLI, and runs the README's first command.
pub(crate) fn demo() -> Result<()> {
    lint::clippy_without_features()?;
    command::run(&mut command::cargo(&["demo"]))
}

/// Runs `cargo test` with the caller's arguments.
pub(crate) fn with_arguments(arguments: &[&str]) -> Result<()> {
    // The selected tests may not need what's missing.
    let prerequisites = prerequisites::provide();
    raise_open_file_limit()?;

    let result = command::run(command::cargo(&["test", "--workspace"]).args(arguments));
    if result.is_err() {
        prerequisites?;
    }
    result
}

fn runner<'a>(filters: &[Filter<'a>]) -> Result<Runner<'a>> {
    raise_open_file_limit()?;
    Ok(Runner::new(filters))
}

/// Lets this process and its children open [`OPEN_FILES`] files, or as many as the hard limit allows.
///
/// Under `cargo test`, the tests of a binary share one process, and together they exceed the usual default of 1,024.
pub(crate) fn raise_open_file_limit() -> Result<()> {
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the name of the test that an item declares. Conformance cases are public, and have no attribute.
    fn find_test_name(item: &str) -> Option<&str> {
        let (_, rest) = item.split_once("test]\n").or(item.split_once("pub async "))?;
        Some(rest.split_once("fn ")?.1.split_once('(')?.0)
    }

    #[test]
    fn each_test_that_has_two_sizes_runs_at_full_size() {
        let filters = [&FUZZERS[..], &HISTORIES, &SIZED, &[MODELS]].concat();
        let tree = Tree::read().expect("the repository");
        let mut checked = 0;

        for file in tree.rust().filter(|file| file.path.starts_with("crates/")) {
            let modules = file.path.replace("/mod.rs", "/").replace(".rs", "/").replace('/', "::");
            let calls = ["size::pick", "size::is_full", "size::seeds", "::size::{"];

            for item in file
                .text
                .split("\n}\n")
                .filter(|item| calls.iter().any(|call| item.contains(call)))
            {
                let is_selected = |filter: &&str| match find_test_name(item) {
                    Some(name) => format!("{modules}{name}").contains(filter),
                    // Any test in the module might call a helper.
                    None => filter
                        .split_inclusive("::")
                        .take(1)
                        .any(|module| modules.contains(module)),
                };
                assert!(
                    filters.iter().any(is_selected),
                    "add this to `SIZED`: {}\n{item}",
                    file.path
                );
                checked += 1;
            }
        }
        assert!(checked >= filters.len(), "only {checked} tests have two sizes");
    }

    #[test]
    fn only_files_without_rust_in_their_documentation_are_skipped() {
        let text = "//! ```text\n//! a\n//! ```\n";
        assert!(!may_have_doctests(text));

        for rust in [
            "    /// ```\n    /// ```",
            "/// ```no_run\n/// ```",
            "#[doc = include_str!(\"a.md\")]",
        ] {
            assert!(may_have_doctests(&format!("{text}{rust}")), "{rust}");
        }
    }

    #[test]
    fn the_testkit_reads_the_variable_that_selects_the_full_size() {
        let source = std::fs::read_to_string(command::root().join("crates/agentcoord-testkit/src/size.rs"));
        let source = source.expect("the testkit's size module");
        assert!(source.contains(&format!("{:?}", FULL_SIZE.0)) && source.contains(&format!("Ok({:?})", FULL_SIZE.1)));
    }
}
