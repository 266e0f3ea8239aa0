//! Casts a person's votes.

use std::path::PathBuf;

use agentcoord::approval::Ballot;
use agentcoord::backend::Store;
use agentcoord::core::approval::{Approval, ApprovalDetail, ApprovalStatus, Verdict, same_name};
use agentcoord::core::json::JsonText;
use agentcoord::core::principal::Principal;
use agentcoord::core::record::ApprovalRecord;
use agentcoord::settings::keys::APPROVERS;
use agentcoord::{Error, Noun};
use agentcoord_caller::{is_started_by, login_name, person_name, require_person};
use serde::Serialize;

use super::lookup::find_approval;
use super::signing::{SigningKey, Voter};
use super::view::ApprovalView;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Page, Render, items};

/// The approvals, the voter, and the signature.
#[derive(Debug, Default)]
pub struct Voting {
    /// Approval IDs or unique prefixes.
    pub ids: Vec<String>,
    /// The voter's name, if it isn't the default.
    pub by: Option<String>,
    /// The start of the digest of the action that the person saw.
    pub digest: Option<String>,
    /// The SSH key to sign with.
    pub key: Option<PathBuf>,
    /// A signature that was made elsewhere.
    pub signature: Option<String>,
    /// The reply to a question.
    pub reply: Option<JsonText>,
}

#[derive(Debug, Serialize)]
pub struct View {
    pub items: Vec<ApprovalView>,
    /// Whether the person has just been shown each action.
    #[serde(skip)]
    pub was_shown: bool,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        for approval in &self.items {
            if self.was_shown {
                page.line(format!("{}  {}", approval.id, approval.describe_status()));
                continue;
            }
            page.gap();
            approval.print_action(page);
            page.gap();
            approval.print_votes(page);
        }
    }

    items!(|approval| approval.id.clone());
}

/// Casts a person's vote on each approval.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell or under the requester's process, `WRONG_STATE` if an approval is already decided,
/// `NO_KEY` if no key belongs to an approver, or `REFUSED` for the voter's own request or a vote that wouldn't count.
pub async fn cast_votes(
    context: &Context,
    verdict: Verdict,
    voting: Voting,
    note: Option<String>,
) -> Result<View, CliError> {
    // A signature made elsewhere identifies a person, but only if it's verified.
    let has_approvers = context.settings().value(APPROVERS).is_some();
    if voting.signature.is_none() || !has_approvers {
        require_person(context.settings(), to_command(verdict))?;
    }
    let name = person_name(voting.by.as_deref(), context.environment())?;

    // Look up all the approvals first, so that no votes are cast if one ID is mistyped. Each vote carries the digest we
    // read here, and is refused if the ID refers to a different action by then.
    let approvals = find_pending_approvals(context, &voting).await?;
    if verdict == Verdict::Approve {
        check_replies(&approvals, voting.reply.is_some())?;
    }

    let given_signature = &voting.signature;
    let (key, name) = if given_signature.is_some() {
        (None, name)
    } else {
        choose_signer(context, &voting, name, &approvals).await?
    };

    let is_verified = has_approvers && (key.is_some() || given_signature.is_some());
    if !is_verified && !context.has_user_interface() {
        refuse_own_requests(context, verdict, &approvals).await?;
    }

    let connection = context.connection().await?;
    let mut items = Vec::new();
    for detail in approvals {
        let approval = &detail.approval;
        let vote = async {
            let mut ballot = Ballot {
                verdict,
                note: note.clone(),
                signature: given_signature.clone(),
                reply: voting.reply.as_ref().map(JsonText::to_string),
            };
            if let Some(key) = &key {
                let statement = ballot.statement(connection.namespace(), approval);
                ballot.signature = Some(key.sign(&statement, context.has_terminal())?);
            }
            Ok::<_, CliError>(connection.vote(&name, approval, ballot).await?)
        };
        vote.await.map_err(|error| mention_counted_votes(error, &items))?;

        let updated = find_approval(context, &approval.key).await?;
        items.push(ApprovalView::with_action(connection, updated).await?);
    }
    Ok(View {
        items,
        was_shown: false,
    })
}

/// Fails unless all of these can be approved with, or else without, a reply.
pub fn check_replies(approvals: &[ApprovalDetail], has_reply: bool) -> Result<(), CliError> {
    let is_bulk = approvals.len() > 1;
    if has_reply && is_bulk {
        return Err(CliError::invalid(
            "a reply applies to one question; answer one at a time",
        ));
    }

    for ApprovalDetail { approval, payload, .. } in approvals {
        let id = &approval.key;
        let reason = match &approval.question {
            None if has_reply => {
                let error = CliError::invalid(format!("approval {id} only asks for a yes or a no, and takes no reply"));
                return Err(error.next("approve it as it is", format!("agentcoord approve {id}")));
            }
            Some(_) if has_reply => continue,
            Some(_) if payload.is_none() => "needs a reply",
            // Accepting its payload would undo what somebody has tried to correct.
            Some(question) if is_bulk && question.problem.is_some() => "has had a reply that didn't fit",
            _ => continue,
        };
        let error = CliError::invalid(format!("question {id} {reason}, so nothing was approved"));
        return Err(error.next("reply to it", format!("agentcoord approve {id} --edit")));
    }
    Ok(())
}

/// Returns whether an approval already has a vote under the user's login name.
pub async fn has_voted(context: &Context, id: &str) -> Result<bool, CliError> {
    let approval = find_approval(context, id).await?.approval;
    Ok(has_vote_from(&approval, &login_name(context.environment())))
}

/// Returns whether the person called `name` has voted on an approval.
pub fn has_vote_from(approval: &Approval, name: &str) -> bool {
    let voter = Principal::Person(name).to_string();
    approval.votes.iter().any(|vote| same_name(&vote.by, &voter))
}

/// Fails if the program that made one of the requests has started this command.
async fn refuse_own_requests(
    context: &Context,
    verdict: Verdict,
    approvals: &[ApprovalDetail],
) -> Result<(), CliError> {
    let store = context.store().await?;

    for approval in approvals.iter().map(|detail| &detail.approval) {
        if is_started_by_requester(&store, &approval.record).await? {
            let message = format!(
                "`{}` is for people only, and the program that made request {} has started this command; run it in a \
                 terminal of your own",
                to_command(verdict),
                approval.key
            );
            return Err(CliError::new(Exit::Refused, "HUMANS_ONLY", message));
        }
    }
    Ok(())
}

async fn is_started_by_requester(store: &Store, approval: &ApprovalRecord) -> Result<bool, CliError> {
    let mut sessions: Vec<_> = approval.session.iter().cloned().collect();

    // A suspended workflow has no session. It belongs to the agent that ran it, and to any worker that may resume it.
    if let Some(origin) = approval.origin() {
        for (id, session) in store.bound_sessions().await? {
            if approval.requested_by.strip_prefix("agent:") == Some(session.name.as_str()) {
                sessions.push(id);
            }
        }
        if let Some(task) = store.task_records(&[origin.task.to_owned()]).await?.pop().flatten() {
            let workers = store.workers().await?.into_iter();
            sessions.extend(
                workers
                    .filter(|worker| worker.takes_task(&task))
                    .map(|worker| worker.session),
            );
        }
    }

    for session in &sessions {
        if store.session(session).await?.as_ref().is_some_and(is_started_by) {
            return Ok(true);
        }
    }
    Ok(false)
}

pub fn to_command(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Approve => "approve",
        Verdict::Reject => "reject",
    }
}

/// Adds the votes that were cast before an error to its message, because repeating them would be refused.
fn mention_counted_votes(error: CliError, counted: &[ApprovalView]) -> CliError {
    if counted.is_empty() {
        return error;
    }

    let ids: Vec<&str> = counted.iter().map(|approval| approval.id.as_str()).collect();
    let message = format!(
        "{} (your votes on these were counted: {})",
        error.message,
        ids.join(", ")
    );
    CliError { message, ..error }
}

/// Returns the approvals to vote on, without duplicates.
pub async fn find_pending_approvals(context: &Context, voting: &Voting) -> Result<Vec<ApprovalDetail>, CliError> {
    let mut approvals: Vec<ApprovalDetail> = Vec::new();
    for id in &voting.ids {
        let detail = find_approval(context, id).await?;
        let approval = &detail.approval;
        if approval.status != ApprovalStatus::Pending {
            let error = Error::WrongState {
                noun: Noun::Approval,
                id: approval.key.clone(),
                actual: approval.status.word().to_owned(),
                expected: ApprovalStatus::Pending.word().to_owned(),
            };
            return Err(error.into());
        }

        let expected = voting.digest.as_deref().unwrap_or_default();
        // The second condition catches a stored action that was changed after the request. Without it, the person would
        // be voting on something other than what they read.
        if !approval.digest.starts_with(expected) || detail.digest() != approval.digest {
            let reason = format!(
                "the digest doesn't match approval request {}; review it again",
                approval.key
            );
            return Err(Error::Refused {
                policy: "digest_mismatch",
                reason,
            }
            .into());
        }

        if approvals.iter().all(|other| other.approval.key != approval.key) {
            approvals.push(detail);
        }
    }

    if approvals.len() > 1 && (voting.signature.is_some() || voting.digest.is_some()) {
        return Err(CliError::invalid(
            "--signature and --digest apply to one approval; vote on one at a time",
        ));
    }
    Ok(approvals)
}

/// Returns the key to sign the votes with, if they need signing, and the voter's name.
async fn choose_signer(
    context: &Context,
    voting: &Voting,
    name: String,
    approvals: &[ApprovalDetail],
) -> Result<(Option<SigningKey>, String), CliError> {
    let approvers = context.connection().await?.config().approvers.as_ref();
    // The requester may have approvers that this machine doesn't know about, in which case only signed votes count.
    let requires_signature = approvals.iter().any(|detail| detail.approval.signed == Some(true));
    if approvers.is_none() && voting.key.is_none() && !requires_signature {
        return Ok((None, name));
    }

    let roll = approvers
        .map(agentcoord::approval::approver::Approvers::read)
        .transpose()?;
    let voter = Voter {
        name: &name,
        is_explicit: voting.by.is_some(),
    };
    let (key, signer) = SigningKey::find(context.settings(), voting.key.as_deref(), roll.as_ref(), voter)?;
    Ok((Some(key), signer))
}
