//! A stand-in for commands that were left out of this build.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

/// Accepts any arguments.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, hide = true)]
    _words: Vec<String>,
}

/// Explains that the command isn't available.
///
/// # Errors
/// Always.
pub(crate) async fn run(_: &Context, _: Args) -> Result<Exit, CliError> {
    let error = CliError::invalid("this command isn't included in this build of agentcoord");
    Err(error.next(
        "build with all commands",
        "cargo install --locked --path crates/agentcoord-cli",
    ))
}

/// The same stand-in for `serve`, which takes one more argument.
#[cfg(not(feature = "serve"))]
pub(crate) mod with_landing {
    pub(crate) use super::Args;
    use super::{CliError, Context, Exit};

    pub(crate) async fn run<T>(context: &Context, args: Args, _: T) -> Result<Exit, CliError> {
        super::run(context, args).await
    }
}
