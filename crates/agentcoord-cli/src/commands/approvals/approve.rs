//! `approve`: casts a person's vote in favor of an action.

use agentcoord::core::approval::Verdict;
use agentcoord_views::approvals::vote::View;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use super::interactive::ask_and_vote;
use super::vote::{self, VoteArgs};

/// What to approve.
#[derive(Debug, clap::Args)]
#[command(after_help = vote::PEOPLE_ONLY)]
pub(crate) struct Args {
    #[command(flatten)]
    voting: VoteArgs,
    /// Add a note to your vote
    #[arg(short = 'm', long = "note", value_name = "NOTE")]
    note: Option<String>,
}

/// Approves the actions.
///
/// # Errors
/// See [`vote::cast_votes`].
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    if args.voting.ids.is_empty() {
        return ask_and_vote(context, Verdict::Approve, args.voting, args.note).await;
    }
    vote::cast_votes(context, Verdict::Approve, args.voting, args.note).await
}
