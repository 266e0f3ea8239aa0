//! `try`: runs the project's check on an agent's own changes, while others are in the middle of theirs.

use agentcoord_caller::IfUnknown;

use super::commit::Own;
use super::commit::check::{Checked, check_tree};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Fact;

/// What to check.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The check is the setting `check`. It runs in a scratch worktree, on the last commit and your changes alone. \
                  `agentcoord commit --try` commits exactly what has passed."
)]
pub(crate) struct Args {
    /// Files and directories [default: the files that you have locked]
    #[arg(value_name = "PATH")]
    paths: Vec<String>,
}

/// # Errors
/// `NOT_FOUND` when no file has changed, or no check is configured.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let owner = context.invocation().find_lock_owner(IfUnknown::Register).await?;
    let Own { checkout, files, .. } = Own::find(context, owner.as_ref(), &args.paths).await?;
    let exit = match check_tree(context, &checkout, || checkout.tree_with(&files)).await? {
        Checked::Passed(_) => Exit::Done,
        Checked::Failed(exit) => exit,
    };
    let files: Vec<String> = files.iter().map(ToString::to_string).collect();
    let passed = exit == Exit::Done;
    let line = format!(
        "{}, with your changes alone: {}",
        if passed { "passed" } else { "failed" },
        files.join(", ")
    );
    Ok(Fact::of_lines(vec![line], [("passed", passed.into()), ("files", files.into())]).with_exit(exit))
}
