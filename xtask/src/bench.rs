//! `bench`: compares AgentCoord with the stores below it, and with other projects' queues. The rows are in
//! `crates/agentcoord-cli/benches/compare`, because this crate depends on no other crate of the workspace.

use anyhow::Result;

use crate::{command, dist, setup};

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    setup::require_redis()?;
    let mut bench = command::cargo(&["bench", "--package", "agentcoord-cli", "--bench", "compare", "--"]);
    // Users have this program. It is static and half as large, which decides how fast it starts, and takes long to build.
    if arguments.contains(&"--write-docs") {
        bench.arg("--program").arg(dist::program()?);
    }
    command::run(bench.args(arguments))
}
