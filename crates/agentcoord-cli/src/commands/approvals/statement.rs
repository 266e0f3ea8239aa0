//! `approvals statement`: the text of a vote, for a signature that is made elsewhere.

use agentcoord::approver::{self, SIGNATURE_NAMESPACE};
use agentcoord::core::approval::Verdict;

use super::lookup::find_approval;
use crate::context::Context;
use crate::error::CliError;
use crate::output::Fact;

/// Which approval, and which verdict.
#[derive(Debug, clap::Args)]
#[command(after_help = "To vote with a key that is not on this machine:\n  \
agentcoord approvals statement ID > vote\n  \
ssh-keygen -Y sign -n agentcoord-approval -f KEY vote\n  \
agentcoord approve ID --by NAME --signature vote.sig")]
pub(crate) struct Args {
    /// The id, or a unique prefix
    id: String,
    /// The decision to sign
    #[arg(value_name = "VERDICT", value_parser = verdict, default_value = "approve")]
    verdict: Verdict,
}

fn verdict(word: &str) -> Result<Verdict, String> {
    match word {
        "approve" => Ok(Verdict::Approve),
        "reject" => Ok(Verdict::Reject),
        _ => Err("use approve or reject".to_owned()),
    }
}

/// Shows the text to sign.
///
/// # Errors
/// `NOT_FOUND`, `AMBIGUOUS`.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let approval = find_approval(context, &args.id).await?.approval;
    let statement = approver::statement(context.connection().await?.namespace(), &approval, args.verdict);
    let lines = statement.lines().map(str::to_owned).collect();
    Ok(Fact::of_lines(
        lines,
        [
            ("statement", statement.into()),
            ("namespace", SIGNATURE_NAMESPACE.into()),
        ],
    ))
}
