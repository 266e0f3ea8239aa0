//! `try`: runs the project's check on an agent's own changes, while others are in the middle of theirs.

use agentcoord_caller::IfUnknown;
use agentcoord_commit::Candidate;
use agentcoord_git::{Checkout, TreeChanges};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::{Page, Render};
use serde::Serialize;

use crate::operations::checks::{Checked, run_check};
use crate::operations::selection::{Adjustments, Purpose, Remarks, select_files};

/// What to check.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "This runs the command in the `check` setting, such as `make test`, in a scratch worktree that \
        contains the last commit plus your changes, and nobody else's. Use `agentcoord commit --try` to commit exactly \
        what passed."
)]
pub(crate) struct Args {
    /// Only check the changes in these files and directories [default: the files you've changed]
    #[arg(value_name = "PATH")]
    paths: Vec<String>,
    #[command(flatten)]
    adjustments: Adjustments,
    /// Check the last commit without any changes, to find out whether the check itself works
    #[arg(long, conflicts_with_all = ["paths", "include", "exclude"])]
    head: bool,
}

/// Checks the last commit together with the agent's changes.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    if args.head {
        let checkout = Checkout::discover(&context.settings().cwd)?;
        return check(context, &checkout, &TreeChanges::default(), Remarks::default()).await;
    }

    let owner = context.invocation().find_lock_owner(IfUnknown::Register).await?;
    let (selection, remarks) =
        select_files(context, owner.as_ref(), Purpose::Try, &args.paths, &args.adjustments).await?;
    check(context, selection.checkout(), selection.changes(), remarks).await
}

async fn check(
    context: &Context,
    checkout: &Checkout,
    changes: &TreeChanges,
    remarks: Remarks,
) -> Result<View, CliError> {
    let exit = match run_check(context, checkout, Candidate::Changes(changes)).await? {
        Checked::Passed(_) => Exit::Done,
        Checked::Failed(exit) => exit,
    };

    Ok(View {
        passed: exit == Exit::Done,
        files: changes.files.iter().map(ToString::to_string).collect(),
        remarks,
        exit,
    })
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    passed: bool,
    files: Vec<String>,
    #[serde(flatten)]
    remarks: Remarks,
    #[serde(skip)]
    exit: Exit,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let verdict = if self.passed { "passed" } else { "failed" };
        match self.files.join(", ").as_str() {
            "" => page.line(format!("check {verdict} on the last commit")),
            files => page.line(format!(
                "check {verdict} on the last commit plus your changes to {files}"
            )),
        }
        for line in &self.remarks.lines {
            page.line(line);
        }
    }

    fn ids(&self) -> Vec<String> {
        Vec::new()
    }

    fn exit(&self) -> Exit {
        self.exit
    }
}
