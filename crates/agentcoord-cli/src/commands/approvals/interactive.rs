//! `approve` and `reject` without an ID: shows each waiting request in full, and asks.

use agentcoord::core::approval::{Approval, ApprovalDetail, ApprovalStatus, Verdict, same_name};
use agentcoord::core::json::JsonText;
use agentcoord_caller::{person_name, require_person};
use agentcoord_views::approvals::draft::Draft;
use agentcoord_views::approvals::lookup::find_approval;
use agentcoord_views::approvals::view::ApprovalView;
use agentcoord_views::approvals::vote::{View, has_vote_from, to_command};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::text;

use super::reply::{edit_reply, keep_reply};
use super::vote::{VoteArgs, cast_votes};
use crate::terminal::{self, create_page, input};

/// Asks for a verdict on each request. A plain yes means `verdict`, and `note` only goes with that one.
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
    let total = waiting.len();
    for (number, request) in (1..).zip(waiting) {
        // Someone else may have decided it while an earlier one was on the screen.
        let detail = find_approval(context, &request.key).await?;
        if detail.approval.status != ApprovalStatus::Pending {
            continue;
        }
        let vote = VoteArgs {
            ids: vec![request.key.clone()],
            digest: Some(detail.approval.digest.clone()),
            ..voting.clone()
        };

        let draft = Draft::read(&store, &detail).await?;
        let offer = Offer::for_request(&detail);
        show_request(context, detail).await?;
        let (chosen, reply) = match (
            ask_for_choice(context, verdict, offer, &format!("{number} of {total}"))?,
            draft,
        ) {
            (Choice::Vote(chosen), _) => (chosen, None),
            (Choice::Edit, Some(draft)) => match edit_reply(context, &request.key, &draft).await {
                Ok(reply) => (Verdict::Approve, Some(reply)),
                Err(error) => {
                    terminal::write_stderr(&format!("{}\n", text::error(&error)));
                    continue;
                }
            },
            (Choice::Skip | Choice::Edit, _) => continue,
            (Choice::Quit, _) => break,
        };

        let note = match note.clone().filter(|_| chosen == verdict) {
            None if chosen == Verdict::Reject => input::ask_for_text(context, "Why?")?,
            note => note,
        };
        if chosen == Verdict::Reject && note.as_deref().is_none_or(str::is_empty) {
            context.note("a rejection needs a reason, so the request is still waiting");
            continue;
        }
        let unsent = reply.as_ref().map(JsonText::pretty);
        let voted = cast_votes(context, chosen, vote, note, reply)
            .await
            .map_err(|error| match &unsent {
                Some(reply) => keep_reply(error, &request.key, reply),
                None => error,
            });
        match voted {
            Ok(voted) => {
                terminal::write_stderr(&format!("Your vote to {} it has been counted.\n\n", to_command(chosen)));
                items.extend(voted.items);
            }
            // It has expired or been decided while the person was reading.
            Err(error) if find_approval(context, &request.key).await?.approval.status != ApprovalStatus::Pending => {
                terminal::write_stderr(&text::error(&error));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(View { items, was_shown: true })
}

/// Whether the person called `name` may vote on a request, and hasn't yet.
fn awaits_vote_from(request: &Approval, name: &str) -> bool {
    let is_eligible = request.eligible.is_empty() || request.eligible.iter().any(|voter| same_name(voter, name));
    is_eligible && !has_vote_from(request, name)
}

/// Shows the exact action that the person is about to vote on.
async fn show_request(context: &Context, detail: ApprovalDetail) -> Result<(), CliError> {
    let mut page = create_page(context.options().colour);
    ApprovalView::with_action(context.connection().await?, detail)
        .await?
        .print_action(&mut page);

    terminal::write_stderr(&format!("{}\n", page.finish()));
    Ok(())
}

enum Choice {
    Vote(Verdict),
    Edit,
    Skip,
    Quit,
}

/// The ways to approve a request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Offer {
    Approve,
    ApproveOrEdit,
    Edit,
}

impl Offer {
    fn for_request(detail: &ApprovalDetail) -> Self {
        match &detail.approval.question {
            None => Self::Approve,
            // After a reply that didn't fit, "approve" could be taken to mean that reply instead of the payload.
            Some(question) if detail.payload.is_none() || question.problem.is_some() => Self::Edit,
            Some(_) => Self::ApproveOrEdit,
        }
    }
}

fn ask_for_choice(context: &Context, if_yes: Verdict, offer: Offer, position: &str) -> Result<Choice, CliError> {
    let first = match offer {
        Offer::Approve => "[a]pprove",
        Offer::ApproveOrEdit => "[a]pprove, [e]dit",
        Offer::Edit => "[e]dit the reply",
    };

    loop {
        let answer = input::ask(context, &format!("{position}: {first}, [r]eject, [s]kip or [q]uit?"))?;
        let choice = match answer.as_deref() {
            Some("e" | "edit") if offer != Offer::Approve => Choice::Edit,
            Some("y" | "yes") => Choice::Vote(if_yes),
            Some("a" | "approve") => Choice::Vote(Verdict::Approve),
            Some("r" | "reject") => Choice::Vote(Verdict::Reject),
            Some("s" | "skip" | "n" | "no" | "") => {
                terminal::write_stderr("Skipped. It's still waiting.\n\n");
                Choice::Skip
            }
            Some("q" | "quit") | None => Choice::Quit,
            Some(_) => continue,
        };
        return Ok(match (choice, offer) {
            (Choice::Vote(Verdict::Approve), Offer::Edit) => Choice::Edit,
            (choice, _) => choice,
        });
    }
}
