//! `approvals statement`: prints the text of a vote, so that it can be signed elsewhere.

use agentcoord::approval::Ballot;
use agentcoord::approval::approver::SIGNATURE_NAMESPACE;
use agentcoord::core::approval::Verdict;
use agentcoord_views::approvals::lookup::find_approval;
use agentcoord_views::approvals::vote::check_replies;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Fact;

use super::reply::ReplyArgs;

/// Arguments for `approvals statement`.
#[derive(Debug, clap::Args)]
#[command(after_help = "To vote with a key that isn't on this machine:\n  \
agentcoord approvals statement ID > vote\n  \
ssh-keygen -Y sign -n agentcoord-approval -f KEY vote\n  \
agentcoord approve ID --by NAME --signature vote.sig\n\n\
A signature covers the reply to a question, so give both commands the same --reply.")]
pub(crate) struct Args {
    /// Approval ID or unique prefix
    id: String,
    /// The decision to sign
    #[arg(value_name = "VERDICT", value_parser = parse_verdict, default_value = "approve")]
    verdict: Verdict,
    #[command(flatten)]
    reply: ReplyArgs,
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
    let detail = find_approval(context, &args.id).await?;
    let reply = args.reply.read(context)?;
    match (args.verdict, &reply) {
        (Verdict::Reject, Some(_)) => return Err(CliError::invalid("a rejection takes no reply")),
        (Verdict::Approve, Some(_)) => check_replies(std::slice::from_ref(&detail), true)?,
        (Verdict::Approve, None) if detail.approval.question.is_some() && detail.payload.is_none() => {
            return Err(CliError::invalid(
                "this question needs a reply, which the signature covers; add --reply",
            ));
        }
        _ => {}
    }

    let ballot = Ballot {
        verdict: args.verdict,
        reply: reply.map(|reply| reply.to_string()),
        ..Ballot::approve()
    };
    let statement = ballot.statement(context.connection().await?.namespace(), &detail.approval);

    let lines = statement.lines().map(str::to_owned).collect();
    let data = [
        ("statement", statement.into()),
        ("namespace", SIGNATURE_NAMESPACE.into()),
    ];
    Ok(Fact::from_lines(lines, data))
}
