//! `version`: prints the version.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Fact;

/// No arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Args;

/// Shows the version.
///
/// # Errors
/// Never fails.
pub(crate) async fn run(_: &Context, _: Args) -> Result<Fact, CliError> {
    let name = "agentcoord";
    let version = env!("CARGO_PKG_VERSION");
    Ok(Fact::new(
        format!("{name} {version}"),
        version,
        [("name", name.into()), ("version", version.into())],
    ))
}
