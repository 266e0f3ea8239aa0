//! `approve` and `reject` without an ID: shows each waiting request in full, and asks.

use agentcoord::core::approval::{Approval, ApprovalDetail, ApprovalStatus, Verdict, same_name};
use agentcoord_caller::{person_name, require_person};

use super::lookup::find_approval;
use super::view::ApprovalView;
use super::vote::{View, VoteArgs, cast_votes, to_command};
use crate::context::{Context, input};
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{self, Page};

/// Casts a vote on each request that the person says yes to.
///
/// # Errors
/// `USAGE` without a terminal, or the same as [`cast_votes`].
pub(super) async fn ask_and_vote(
    context: &Context,
    verdict: Verdict,
    voting: VoteArgs,
    note: Option<String>,
) -> Result<View, CliError> {
    let command = to_command(verdict);
    if !input::can_ask(context) {
        let message = format!("`{command}` needs an ID, or a terminal to ask on");
        return Err(CliError::new(Exit::Invalid, "USAGE", message).next("list the requests", "agentcoord approvals"));
    }
    require_person(context.settings(), command)?;

    let name = person_name(voting.by.as_deref(), context.environment())?;
    let store = context.store().await?;
    let mut waiting = store.approvals().list(Some(ApprovalStatus::Pending)).await?;
    waiting.retain(|request| awaits_vote_from(request, &name));
    if waiting.is_empty() {
        context.note("no request is waiting for your vote");
    }

    let mut items = Vec::new();
    for request in waiting {
        // Someone else may have decided it while an earlier one was on the screen.
        let detail = find_approval(context, &request.key).await?;
        if detail.approval.status != ApprovalStatus::Pending {
            continue;
        }
        let vote = VoteArgs {
            ids: vec![request.key],
            digest: Some(detail.approval.digest.clone()),
            ..voting.clone()
        };

        show_request(context, detail).await?;
        if !confirm_verdict(context, verdict)? {
            continue;
        }

        let note = match &note {
            None if verdict == Verdict::Reject => input::ask_for_text(context, "Why?")?,
            note => note.clone(),
        };
        if verdict == Verdict::Reject && note.as_deref().is_none_or(str::is_empty) {
            context.note("a rejection needs a reason, so the request is still waiting");
            continue;
        }
        items.extend(cast_votes(context, verdict, vote, note).await?.items);
    }
    Ok(View { items, was_shown: true })
}

/// Whether the person called `name` may vote on a request, and hasn't yet.
fn awaits_vote_from(request: &Approval, name: &str) -> bool {
    let is_eligible = request.eligible.is_empty() || request.eligible.iter().any(|voter| same_name(voter, name));
    let has_voted = request.votes.iter().any(|vote| same_name(&vote.by, name));

    is_eligible && !has_voted
}

/// Shows the exact action that the person is about to vote on.
async fn show_request(context: &Context, detail: ApprovalDetail) -> Result<(), CliError> {
    let mut page = Page::for_terminal(context.options().colour);
    ApprovalView::with_action(context.connection().await?, detail)
        .await?
        .print_action(&mut page);

    output::write_stderr(&format!("{}\n", page.finish()));
    Ok(())
}

/// Asks whether to cast the vote. Only an explicit yes counts.
fn confirm_verdict(context: &Context, verdict: Verdict) -> Result<bool, CliError> {
    let question = match verdict {
        Verdict::Approve => "Approve it?",
        Verdict::Reject => "Reject it?",
    };
    Ok(input::confirm(context, question)? == Some(true))
}
