//! `ci`: runs all checks that a change must pass, the fastest first.

use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context, Result};

use crate::agents::Which;
use crate::python::{FRAMEWORKS, PACKAGE};
use crate::{agents, browser, command, dist, docs, lua, macos, report, servers, setup, test, tidy, windows};

pub(crate) fn run(with_setup: bool, with_agents: bool) -> Result<()> {
    let begun = Instant::now();
    let mut matrix = None;
    if with_setup {
        setup::run()?;
        matrix = more_servers();
    }
    stage("fmt", || command::run(&mut command::cargo(&["fmt", "--all", "--check"])))?;
    stage("tidy", tidy::run)?;
    stage("lua", lua::run)?;
    stage("docs", docs::check)?;
    stage("clippy", || {
        let lints = ["clippy", "--workspace", "--all-targets", "--", "-D", "warnings"];
        command::run(&mut command::cargo(&lints))?;
        // `cargo demo` builds the command without its features.
        let demo = ["clippy", "--package", "agentcoord-cli", "--no-default-features", "--", "-D", "warnings"];
        command::run(&mut command::cargo(&demo))
    })?;
    // This test generates the documentation. Alone, it slows no other test down.
    stage("doc", || test::run(&["--test", "it", "released::public_items_stay"]))?;
    stage("test", || test::run_with(&[], matrix.as_deref()))?;
    let mut not_run = Vec::new();
    if cfg!(target_os = "linux") {
        stage("portable", macos::test)?;
        where_possible("macos", macos::prepare, macos::check, &mut not_run)?;
        where_possible("windows", windows::prepare, windows::test, &mut not_run)?;
    }
    where_possible("browser", browser::prepare, || browser::test(&[]), &mut not_run)?;
    where_possible("python", || PACKAGE.prepare(), || PACKAGE.test(&[]), &mut not_run)?;
    if with_agents {
        stage("agents", || agents::run(Which::Fast))?;
        stage("frameworks", || FRAMEWORKS.run(&[]))?;
    } else if std::env::var_os("CI").is_some_and(|value| !value.is_empty()) {
        where_possible("packages", dist::prepare, dist::check, &mut not_run)?;
        where_possible("agents", || agents::prepare(Which::Fast), agents::meet, &mut not_run)?;
        where_possible("frameworks", || FRAMEWORKS.prepare(), || FRAMEWORKS.test(&[]), &mut not_run)?;
    } else {
        not_run.push("packages: they are built where CI is set, and by `cargo xtask dist --test here`".into());
        not_run
            .push("agents: the test with real coding agents runs where CI is set, and by `cargo xtask agents`".into());
        not_run.push("frameworks: their examples run where CI is set, and by `cargo xtask python --frameworks`".into());
    }
    report::line(&format!("ci: everything that ran passes, in {} s", begun.elapsed().as_secs()));
    for reason in not_run {
        report::line(&format!("ci: not run: {reason}"));
    }
    Ok(())
}

/// Runs a stage that needs programs from elsewhere. If they cannot be installed, notes that: a build must not fail because
/// of what its machine lacks.
fn where_possible(
    name: &str,
    prepare: impl FnOnce() -> Result<()>,
    run: impl FnOnce() -> Result<()>,
    not_run: &mut Vec<String>,
) -> Result<()> {
    report::stage(name);
    match prepare() {
        Ok(()) => run().with_context(|| format!("stage {name} failed")),
        Err(error) => {
            not_run.push(format!("{name}: {error:#}"));
            Ok(())
        }
    }
}

fn stage(name: &str, run: impl FnOnce() -> Result<()>) -> Result<()> {
    report::stage(name);
    run().with_context(|| format!("stage {name} failed"))
}

/// Unpacks Redis 8 and Valkey 8 for the tests, where that is possible. Elsewhere the tests run on the system's Redis
/// only.
fn more_servers() -> Option<String> {
    if std::env::var_os(servers::VARIABLE).is_some() || !command::installed("apt-get") {
        return None;
    }
    report::stage("servers");
    let directory: PathBuf = command::root().join("target/servers");
    match servers::unpack(&directory) {
        Ok(list) => Some(list),
        Err(error) => {
            report::note(&format!("testing on the system's Redis only: {error:#}"));
            None
        }
    }
}
