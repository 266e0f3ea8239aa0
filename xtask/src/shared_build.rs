//! Checks that the README's two commands share one build, and that cargo has no warnings for either.
//!
//! One feature that only the tests turn on is enough to recompile a dependency, and every crate that uses it.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::command;

const JSON: &str = "--message-format=json-render-diagnostics";

pub(crate) fn check() -> Result<()> {
    let config = fs::read_to_string(command::root().join(".cargo/config.toml"))?;
    let options = find_demo_options(&config).context("expected `demo = \"run ... -- demo\"` in .cargo/config.toml")?;

    let demo = run_without_warnings(&format!("build {options} {JSON}"))?;
    let tests = run_without_warnings(&format!("test --workspace --tests --no-run {JSON}"))?;
    // nextest resolves the dependencies with every feature turned on.
    run_without_warnings("tree --workspace --all-features --depth=0")?;

    let unshared = list_unshared(&demo, &tests);
    ensure!(
        unshared.is_empty(),
        "the tests can't reuse the demo's build of: {}\n\
         Give the `demo` alias in .cargo/config.toml the same features and profile as the tests. To see what turns on \
         a crate's features, run `cargo tree --workspace --edges features --invert CRATE`.",
        unshared.join(", ")
    );
    Ok(())
}

fn find_demo_options(config: &str) -> Option<&str> {
    let alias = config.lines().find_map(|line| line.strip_prefix("demo = \"run "))?;
    alias.strip_suffix(" -- demo\"")
}

/// Runs cargo and returns its stdout. Cargo repeats the compiler's warnings even if there's nothing to rebuild.
fn run_without_warnings(arguments: &str) -> Result<String> {
    let (stdout, stderr) = command::outputs(command::cargo(&["--color=never"]).args(arguments.split(' ')))?;
    let has_warning = stderr.lines().any(|line| line.starts_with("warning"));
    ensure!(!has_warning, "`cargo {arguments}` prints a warning:\n{stderr}");
    Ok(stdout)
}

/// Compares cargo's messages for two builds. A library's file name includes a hash of how it was compiled.
fn list_unshared(demo: &str, tests: &str) -> Vec<String> {
    let tests = command::parse_artifacts(tests);
    let is_same = |a: &Value, b: &Value| ["filenames", "features", "profile"].iter().all(|key| a[key] == b[key]);

    command::parse_artifacts(demo)
        .iter()
        .filter(|artifact| !tests.iter().any(|other| is_same(artifact, other)))
        .map(|artifact| artifact["target"]["name"].to_string())
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_crate_that_the_tests_compile_differently_is_named() {
        let built = |name: &str, file: &str| {
            let message = json!({"reason": "compiler-artifact", "target": {"name": name}, "filenames": [file]});
            format!("{message}\n")
        };
        let demo = built("serde", "serde-1") + &built("tokio", "tokio-1");
        let tests = built("serde", "serde-1") + &built("tokio", "tokio-2") + &built("insta", "insta-1");

        assert_eq!(list_unshared(&demo, &tests), ["\"tokio\""]);
    }
}
