//! `approve`: casts a person's vote in favor of an action.

use agentcoord::core::approval::Verdict;
use agentcoord_caller::require_person;
use agentcoord_views::approvals::draft::Draft;
use agentcoord_views::approvals::vote::{View, Voting, check_replies, find_pending_approvals};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use super::interactive::ask_and_vote;
use super::reply::{ReplyArgs, edit_reply, keep_reply};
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
    #[command(flatten)]
    reply: ReplyArgs,
    /// Write the reply to a question in your editor, starting from its payload [env: VISUAL, EDITOR]
    #[arg(long, requires = "ids", conflicts_with_all = ["reply", "reply_text", "signature"])]
    edit: bool,
}

/// Approves the actions.
///
/// # Errors
/// See [`vote::cast_votes`].
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    if args.voting.ids.is_empty() {
        if args.reply.is_given() {
            let error = CliError::invalid("a reply needs the ID of its question");
            return Err(error.next("list the requests", "agentcoord approvals"));
        }
        return ask_and_vote(context, Verdict::Approve, args.voting, args.note).await;
    }
    if args.edit {
        return edit_and_approve(context, args.voting, args.note).await;
    }

    if args.reply.reads_stdin() && args.voting.signature.as_deref() == Some("-") {
        return Err(CliError::invalid(
            "the reply and the signature can't both come from stdin",
        ));
    }
    let reply = args.reply.read(context)?;
    vote::cast_votes(context, Verdict::Approve, args.voting, args.note, reply).await
}

async fn edit_and_approve(context: &Context, mut args: VoteArgs, note: Option<String>) -> Result<View, CliError> {
    // The vote checks all of this again, but by then the person would have done the work.
    require_person(context.settings(), "approve")?;
    let voting = Voting {
        ids: args.ids.clone(),
        digest: args.digest.clone(),
        ..Voting::default()
    };
    let approvals = find_pending_approvals(context, &voting).await?;
    check_replies(&approvals, true)?;

    let question = &approvals[0];
    let id = &question.approval.key;
    let Some(draft) = Draft::read(&context.store().await?, question).await? else {
        return Err(CliError::invalid(format!("approval {id} isn't a question")));
    };
    if let Some(problem) = question
        .approval
        .question
        .as_ref()
        .and_then(|asked| asked.problem.as_ref())
    {
        context.note(&format!("the earlier reply didn't fit: {problem}"));
    }

    let reply = edit_reply(context, id, &draft).await?;
    args.digest = Some(question.approval.digest.clone());
    let voted = vote::cast_votes(context, Verdict::Approve, args, note, Some(reply.clone())).await;
    voted.map_err(|error| keep_reply(error, id, &reply.pretty()))
}
