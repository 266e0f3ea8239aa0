//! `bench`: compares AgentCoord with bare Redis and SQLite, and with other task queues. The rows are in
//! `crates/agentcoord-cli/benches/compare`, because this crate depends on no other crate of the workspace.

use anyhow::Result;

use crate::{command, dist, prerequisites, test};

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    prerequisites::provide()?;
    test::raise_open_file_limit()?;
    let mut bench = command::cargo(&["bench", "--package", "agentcoord-cli", "--bench", "compare", "--"]);

    // Published figures should come from the binary that users get, which is static, half the size and quicker to start.
    // It's slow to build, so other runs do without it.
    let has = |flag: &str| arguments.iter().any(|argument| argument.starts_with(flag));
    if has("--write-docs") && !has("--program") && !has("--no-measure") {
        bench.arg("--program").arg(dist::program()?);
    }
    command::run(bench.args(arguments))
}
