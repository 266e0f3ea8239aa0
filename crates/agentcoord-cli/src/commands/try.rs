//! `try`: runs the project's check on an agent's own changes, while others are in the middle of theirs.

use agentcoord_caller::IfUnknown;
use agentcoord_commit::{Candidate, CommitError};
use agentcoord_git::{Checkout, RepoPath};

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::checks::{Checked, run_check};
use crate::operations::selection::select_files;
use crate::output::Fact;

/// What to check.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "This runs the command in the `check` setting, such as `make test`, in a scratch worktree that \
        contains the last commit plus your changes, and nobody else's. Use `agentcoord commit --try` to commit exactly \
        what passed."
)]
pub(crate) struct Args {
    /// Only check the changes in these files and directories [default: the files you've locked]
    #[arg(value_name = "PATH")]
    paths: Vec<String>,
    /// Check the last commit without any changes, to find out whether the check itself works
    #[arg(long, conflicts_with = "paths")]
    head: bool,
}

/// Checks the last commit together with the agent's changes.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    if args.head {
        let checkout = Checkout::discover(&context.settings().cwd)?;
        return check(context, &checkout, &[]).await;
    }

    let owner = context.invocation().find_lock_owner(IfUnknown::Register).await?;
    let selection = match select_files(context, owner.as_ref(), &context.lock_paths(&args.paths)?).await {
        Err(CommitError::NoChanges(reason)) => {
            let error = CliError::new(Exit::NotFound, "NOT_FOUND", format!("nothing to check: {reason}"));
            return Err(error.next("specify which files to check", "agentcoord try PATH..."));
        }
        selection => selection?,
    };

    check(context, selection.checkout(), selection.files()).await
}

async fn check(context: &Context, checkout: &Checkout, files: &[RepoPath]) -> Result<Fact, CliError> {
    let exit = match run_check(context, checkout, Candidate::Files(files)).await? {
        Checked::Passed(_) => Exit::Done,
        Checked::Failed(exit) => exit,
    };

    let files: Vec<String> = files.iter().map(ToString::to_string).collect();
    let passed = exit == Exit::Done;
    let verdict = if passed { "passed" } else { "failed" };
    let mut line = format!("check {verdict} on the last commit");
    if !files.is_empty() {
        line = format!("{line} plus your changes to {}", files.join(", "));
    }
    Ok(Fact::of_lines(vec![line], [("passed", passed.into()), ("files", files.into())]).with_exit(exit))
}
