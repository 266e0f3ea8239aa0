//! Builds the API documentation as it will be published, and fails on any warning.

use std::fs;

use anyhow::Result;

use crate::command;

/// The crates that define types which appear in the API of `agentcoord`.
const LINKED_CRATES: [&str; 4] = [
    "agentcoord_core",
    "agentcoord_fs",
    "agentcoord_redis",
    "agentcoord_system",
];

pub(crate) fn check() -> Result<()> {
    // Rustdoc only links to crates that have a directory. Cargo deletes each directory while it documents that crate,
    // in any order, so only one job may run at a time.
    for name in LINKED_CRATES {
        fs::create_dir_all(command::target_dir()?.join("doc").join(name))?;
    }

    // With the examples selected, dependencies have the same features as for clippy, so its work is reused.
    let targets = [
        "--workspace",
        "--exclude",
        "agentcoord-python",
        "--lib",
        "--bin",
        "xtask",
        "--examples",
    ];
    let mut doc = command::cargo(&["doc", "--no-deps", "--jobs=1"]);
    command::run(doc.args(targets).env("RUSTDOCFLAGS", "-D warnings"))
}
