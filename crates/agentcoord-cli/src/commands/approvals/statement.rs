//! `approvals statement`: prints the text of a vote, so that it can be signed elsewhere.

use agentcoord::approval::approver::{self, SIGNATURE_NAMESPACE};
use agentcoord::core::approval::Verdict;
use agentcoord_views::approvals::lookup::find_approval;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Fact;

/// Arguments for `approvals statement`.
#[derive(Debug, clap::Args)]
#[command(after_help = "To vote with a key that isn't on this machine:\n  \
agentcoord approvals statement ID > vote\n  \
ssh-keygen -Y sign -n agentcoord-approval -f KEY vote\n  \
agentcoord approve ID --by NAME --signature vote.sig")]
pub(crate) struct Args {
    /// Approval ID or unique prefix
    id: String,
    /// The decision to sign
    #[arg(value_name = "VERDICT", value_parser = parse_verdict, default_value = "approve")]
    verdict: Verdict,
}

fn parse_verdict(word: &str) -> Result<Verdict, String> {
    match word {
        "approve" => Ok(Verdict::Approve),
        "reject" => Ok(Verdict::Reject),
        _ => Err("expected approve or reject".to_owned()),
    }
}

/// Shows the text to sign.
///
/// # Errors
/// `NOT_FOUND` if no approval matches, or `AMBIGUOUS` if several do.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let approval = find_approval(context, &args.id).await?.approval;
    let statement = approver::statement(context.connection().await?.namespace(), &approval, args.verdict);

    let lines = statement.lines().map(str::to_owned).collect();
    let data = [
        ("statement", statement.into()),
        ("namespace", SIGNATURE_NAMESPACE.into()),
    ];
    Ok(Fact::from_lines(lines, data))
}
