//! `reject`: casts a person's vote against an action.

use agentcoord::core::approval::Verdict;
use agentcoord_views::approvals::vote::View;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use super::interactive::ask_and_vote;
use super::vote::{self, VoteArgs};

/// What to reject, and why.
#[derive(Debug, clap::Args)]
#[command(after_help = vote::PEOPLE_ONLY)]
pub(crate) struct Args {
    #[command(flatten)]
    voting: VoteArgs,
    /// Why you're rejecting the action (you can also put this after the ID, without -m)
    #[arg(short = 'm', long = "reason", value_name = "REASON")]
    reason: Option<String>,
}

/// Rejects the actions.
///
/// # Errors
/// The same as [`vote::cast_votes`], plus `INVALID` if no reason is given.
pub(crate) async fn run(context: &Context, mut args: Args) -> Result<View, CliError> {
    if args.voting.ids.is_empty() {
        return ask_and_vote(context, Verdict::Reject, args.voting, args.reason).await;
    }

    let Some(reason) = args.reason.or_else(|| args.voting.take_trailing_text()) else {
        let command = format!("agentcoord reject {} -m \"REASON\"", args.voting.typed_ids());
        return Err(CliError::invalid("a rejection needs a reason").next("give a reason", command));
    };

    vote::cast_votes(context, Verdict::Reject, args.voting, Some(reason), None).await
}
