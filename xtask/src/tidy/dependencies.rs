//! The rule about dependencies between crates.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde_json::Value;

use super::tree::Tree;
use crate::command;

/// Each crate, and the workspace crates that it may depend on. Its tests may also use the testkit.
const EDGES: &[(&str, &[&str])] = &[
    ("agentcoord-system", &[]),
    ("agentcoord-core", &[]),
    ("agentcoord-redis", &["agentcoord-core", "agentcoord-system"]),
    ("agentcoord-fs", &["agentcoord-core", "agentcoord-system"]),
    ("agentcoord-util", &["agentcoord-core", "agentcoord-system"]),
    (
        "agentcoord",
        &[
            "agentcoord-core",
            "agentcoord-redis",
            "agentcoord-fs",
            "agentcoord-system",
            "agentcoord-util",
        ],
    ),
    ("agentcoord-caller", &["agentcoord", "agentcoord-git"]),
    ("agentcoord-build-queue", &["agentcoord", "agentcoord-caller"]),
    ("agentcoord-git", &["agentcoord-system"]),
    ("agentcoord-shell", &["agentcoord-git", "agentcoord-system"]),
    (
        "agentcoord-snapshots",
        &["agentcoord-git", "agentcoord-system", "agentcoord-util"],
    ),
    ("agentcoord-check", &["agentcoord", "agentcoord-git"]),
    (
        "agentcoord-land",
        &[
            "agentcoord",
            "agentcoord-build-queue",
            "agentcoord-caller",
            "agentcoord-check",
            "agentcoord-commit",
            "agentcoord-git",
        ],
    ),
    ("agentcoord-plan", &["agentcoord"]),
    (
        "agentcoord-team",
        &[
            "agentcoord",
            "agentcoord-caller",
            "agentcoord-check",
            "agentcoord-commit",
            "agentcoord-git",
            "agentcoord-land",
            "agentcoord-plan",
        ],
    ),
    (
        "agentcoord-work",
        &["agentcoord", "agentcoord-caller", "agentcoord-land"],
    ),
    ("agentcoord-history", &["agentcoord"]),
    (
        "agentcoord-hooks",
        &[
            "agentcoord",
            "agentcoord-build-queue",
            "agentcoord-caller",
            "agentcoord-check",
            "agentcoord-commit",
            "agentcoord-git",
            "agentcoord-land",
            "agentcoord-shell",
            "agentcoord-snapshots",
        ],
    ),
    (
        "agentcoord-commit",
        &["agentcoord", "agentcoord-caller", "agentcoord-check", "agentcoord-git"],
    ),
    (
        "agentcoord-views",
        &[
            "agentcoord",
            "agentcoord-build-queue",
            "agentcoord-caller",
            "agentcoord-check",
            "agentcoord-commit",
            "agentcoord-git",
            "agentcoord-history",
            "agentcoord-hooks",
            "agentcoord-land",
            "agentcoord-plan",
            "agentcoord-snapshots",
            "agentcoord-team",
        ],
    ),
    (
        "agentcoord-dashboard",
        &[
            "agentcoord",
            "agentcoord-caller",
            "agentcoord-git",
            "agentcoord-history",
            "agentcoord-http",
            "agentcoord-land",
            "agentcoord-plan",
            "agentcoord-team",
            "agentcoord-views",
        ],
    ),
    (
        "agentcoord-notify",
        &["agentcoord", "agentcoord-history", "agentcoord-views"],
    ),
    (
        "agentcoord-cli",
        &[
            "agentcoord",
            "agentcoord-build-queue",
            "agentcoord-caller",
            "agentcoord-check",
            "agentcoord-commit",
            "agentcoord-dashboard",
            "agentcoord-git",
            "agentcoord-history",
            "agentcoord-hooks",
            "agentcoord-http",
            "agentcoord-land",
            "agentcoord-mcp",
            "agentcoord-notify",
            "agentcoord-plan",
            "agentcoord-snapshots",
            "agentcoord-team",
            "agentcoord-views",
            "agentcoord-work",
        ],
    ),
    ("agentcoord-http", &[]),
    ("agentcoord-mcp", &["agentcoord-http"]),
    // It links nothing of the CLI; see its `wheel` feature.
    ("agentcoord-python", &["agentcoord", "agentcoord-cli"]),
    ("agentcoord-testkit", &["agentcoord-core", "agentcoord-system"]),
    ("xtask", &[]),
];

/// A crate that may depend on `agentcoord` may also depend on these.
const HELPERS: [&str; 2] = ["agentcoord-system", "agentcoord-util"];

const TESTKIT: &str = "agentcoord-testkit";

/// Crates that core must not depend on, because they bring in servers, files, terminals or threads.
const NOT_IN_CORE: [&str; 9] = [
    "clap",
    "fred",
    "redis",
    "rusqlite",
    "rustix",
    "tabled",
    "tempfile",
    "tokio",
    "tracing-subscriber",
];

/// Crates for argument parsing and terminal output, which no library may depend on.
const ONLY_IN_CLI: [&str; 4] = ["clap", "clap_complete", "crossterm", "ratatui"];

/// File format parsers, and what the dashboard and notifications need. The CLI only parses its arguments.
const NOT_IN_CLI: [&str; 8] = [
    "axum",
    "jsonc-parser",
    "maud",
    "pulldown-cmark",
    "qrcode",
    "toml",
    "toml_edit",
    "ureq",
];

/// Finds dependencies that the table above does not allow.
pub(super) fn edges(_: &Tree) -> Result<Vec<String>> {
    let metadata = command::output(&mut command::cargo(&["metadata", "--no-deps", "--format-version", "1"]))?;
    against(&serde_json::from_str(&metadata)?)
}

fn against(metadata: &Value) -> Result<Vec<String>> {
    let allowed: BTreeMap<&str, &[&str]> = EDGES.iter().copied().collect();
    let mut problems = Vec::new();
    let packages = metadata["packages"]
        .as_array()
        .context("cargo metadata lists no packages")?;
    let names: Vec<&str> = packages.iter().filter_map(|p| p["name"].as_str()).collect();
    for package in packages {
        let name = package["name"].as_str().context("a package without a name")?;
        let Some(allowed) = allowed.get(name) else {
            problems.push(format!("{name} is not in the table of xtask/src/tidy/dependencies.rs"));
            continue;
        };
        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            let to = dependency["name"].as_str().context("a dependency without a name")?;
            let of_tests = dependency["kind"] == "dev";
            let is_allowed = allowed.contains(&to) || (HELPERS.contains(&to) && allowed.contains(&"agentcoord"));
            // A crate's tests depend on the crate itself to turn on one of its features.
            let is_test_support = of_tests && [TESTKIT, name].contains(&to);
            let ours = names.contains(&to) && !is_allowed && !is_test_support;
            let is_forbidden = match name {
                "agentcoord-cli" => NOT_IN_CLI.contains(&to),
                "agentcoord-core" => NOT_IN_CORE.contains(&to) || ONLY_IN_CLI.contains(&to),
                "xtask" => false,
                _ => ONLY_IN_CLI.contains(&to),
            };
            if ours || (is_forbidden && !of_tests) {
                problems.push(format!("{name} must not depend on {to}"));
            }
        }
    }
    Ok(problems)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn crates_import_only_allowed_crates() {
        super::super::holds(edges);
    }

    #[test]
    fn forbidden_imports_are_found() {
        let package =
            |name: &str, to: &str, kind: Value| json!({"name": name, "dependencies": [{"name": to, "kind": kind}]});
        let found = |package: Value| {
            let packages = json!([package, {"name": "agentcoord-fs"}, {"name": "agentcoord-util"}, {"name": TESTKIT}]);
            against(&json!({"packages": packages})).expect("well formed").len()
        };
        assert_eq!(found(package("agentcoord-redis", "agentcoord-fs", Value::Null)), 1);
        assert_eq!(found(package("agentcoord-redis", TESTKIT, Value::Null)), 1);
        assert_eq!(found(package("agentcoord-redis", "agentcoord-util", Value::Null)), 1);
        assert_eq!(found(package("agentcoord-redis", TESTKIT, json!("dev"))), 0);
        assert_eq!(found(package("agentcoord-core", "tokio", Value::Null)), 1);
        assert_eq!(found(package("agentcoord-core", "tokio", json!("dev"))), 0);
        assert_eq!(found(package("agentcoord-caller", "clap", Value::Null)), 1);
        assert_eq!(found(package("agentcoord-cli", "clap", Value::Null)), 0);
        assert_eq!(found(package("agentcoord-cli", "pulldown-cmark", Value::Null)), 1);
        assert_eq!(found(package("somebody-new", "serde", Value::Null)), 1);
    }
}
