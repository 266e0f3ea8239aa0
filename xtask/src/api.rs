//! Builds the API documentation as it will be published, and fails on any warning.

use anyhow::Result;

use crate::command;

pub(crate) fn check() -> Result<()> {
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
    let mut doc = command::cargo(&["doc", "--no-deps"]);
    command::run(doc.args(targets).env("RUSTDOCFLAGS", "-D warnings"))
}
