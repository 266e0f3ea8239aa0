//! The rules for approvals, which people vote on and agents wait for.

use crate::approval::{
    ApprovalRef, ApprovalStatus, CancelApproval, CastVote, ConsumeApproval, Consumed, Reply, RequestApproval, Verdict,
    Vote, same_name,
};
use crate::error::{Noun, Policy, Refusal};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::audit;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::work::Cue;
use crate::op::Actor;
use crate::principal::Principal;
use crate::record::ApprovalRecord;
use crate::workflow::StoredKind;

pub(super) fn request(txn: &mut Transaction<'_>, request: RequestApproval) -> TransactionResult<ApprovalRef> {
    let requested_by = txn.require_principal()?;
    let idempotency_key = request.key.as_ref().map(|key| KeyKind::ApprovalKey.key(key));
    if let Some(existing) = txn.check_idempotency_key(idempotency_key.as_deref(), &request.digest)? {
        let status = txn
            .get::<ApprovalRecord>(&existing.key)?
            .map_or(ApprovalStatus::Expired, |approval| approval.status);
        return Ok(ApprovalRef {
            key: existing.key,
            status,
            duplicate: true,
        });
    }

    // While people can still decide, a repeated request must not ask them again.
    let key_ttl = limits::KEY_TTL.max(request.expires_in);
    let digest = request.digest.clone();
    let reply = insert(txn, request, requested_by, None, None)?;
    txn.put_key_record(idempotency_key, reply.key.clone(), digest, key_ttl)?;
    Ok(reply)
}

/// Stores a new approval, whether or not its key has been used before.
pub(super) fn insert(
    txn: &mut Transaction<'_>,
    request: RequestApproval,
    requested_by: String,
    parent: Option<String>,
    parent_step: Option<String>,
) -> TransactionResult<ApprovalRef> {
    let key = txn.allocate_key::<ApprovalRecord>(&request.id, |record| &record.id)?;
    let session = match &txn.call.actor {
        // A task's request outlives its claim, and mustn't make its worker look as if it were waiting too.
        Actor::Session(id) if parent.is_none() => Some(id.clone()),
        Actor::Session(_) | Actor::Human(_) | Actor::System => None,
    };
    let approval = ApprovalRecord {
        id: request.id,
        seq: txn.next_seq(),
        action_type: request.action_type,
        description: request.description,
        digest: request.digest,
        status: ApprovalStatus::Pending,
        requested_by,
        requested_at: txn.wall,
        expires_at: txn.wall + request.expires_in,
        deadline: txn.now + request.expires_in,
        quorum: request.quorum,
        rejections: request.rejections,
        eligible: request.eligible,
        votes: Vec::new(),
        session,
        key: request.key,
        has_payload: request.has_payload.then_some(true),
        has_diff: request.has_diff.then_some(true),
        signed: request.signed.then_some(true),
        decided_at: None,
        consumed_at: None,
        parent,
        outlasts_downtime: None,
        parent_step,
        question: request.question,
        has_schema: request.has_schema.then_some(true),
        has_reply: None,
    };

    txn.put(&key, &approval)?;
    Ok(status_reply(key, &approval))
}

fn status_reply(key: String, approval: &ApprovalRecord) -> ApprovalRef {
    ApprovalRef {
        key,
        status: approval.status,
        duplicate: false,
    }
}

pub(super) fn vote(txn: &mut Transaction<'_>, request: CastVote) -> TransactionResult<ApprovalRef> {
    let Actor::Human(name) = txn.call.actor.clone() else {
        return Err(Policy::HumansOnly.into());
    };

    let by = Principal::Person(&name).to_string();
    let (key, mut approval) = txn.resolve::<ApprovalRecord>(Noun::Approval, &request.approval, |record| &record.id)?;
    if same_name(&approval.requested_by, &by) {
        return Err(Policy::OwnRequest.into());
    }
    // Once the approval is decided, report the decision instead.
    if approval.votes.iter().any(|vote| same_name(&vote.by, &by)) && approval.status == ApprovalStatus::Pending {
        return Err(Policy::AlreadyVoted.into());
    }

    require_pending(txn, &key, &approval)?;
    if !approval.eligible.is_empty() && !approval.eligible.iter().any(|voter| same_name(voter, &name)) {
        return Err(Policy::NotEligible.into());
    }
    if approval.signed == Some(true) && request.signature.is_none() {
        return Err(Policy::Unsigned.into());
    }
    let is_other_action = request.digest.as_ref().is_some_and(|digest| *digest != approval.digest);
    let is_stray_reply = |reply: &Reply| approval.question.is_none() || reply.id != approval.id;
    if is_other_action || request.reply.as_ref().is_some_and(is_stray_reply) {
        return Err(Policy::DigestMismatch.into());
    }

    approval.has_reply = request.reply.is_some().then_some(true);
    approval.votes.push(Vote {
        by,
        verdict: request.verdict,
        note: request.note,
        at: txn.wall,
        signature: request.signature,
        reply_digest: request.reply.map(|reply| reply.digest),
    });

    let count_votes = |verdict| approval.votes.iter().filter(|vote| vote.verdict == verdict).count();
    if count_votes(Verdict::Reject) >= approval.rejections as usize {
        decide(txn, &key, &mut approval, ApprovalStatus::Rejected);
    } else if count_votes(Verdict::Approve) >= approval.quorum as usize {
        decide(txn, &key, &mut approval, ApprovalStatus::Approved);
    }

    txn.put(&key, &approval)?;
    audit::append_entry(txn, request.audit)?;
    Ok(status_reply(key, &approval))
}

/// Refuses changes once an approval is decided or past its deadline. A transaction only processes a few due items, so
/// an expired approval may still be stored as pending.
fn require_pending(txn: &mut Transaction<'_>, key: &str, approval: &ApprovalRecord) -> TransactionResult<()> {
    let status = if is_overdue(txn, approval)? {
        ApprovalStatus::Expired
    } else {
        approval.status
    };
    if status == ApprovalStatus::Pending {
        return Ok(());
    }

    Err(Refusal::WrongState {
        noun: Noun::Approval,
        id: key.to_owned(),
        actual: status.word().to_owned(),
        expected: ApprovalStatus::Pending.word().to_owned(),
    }
    .into())
}

fn is_overdue(txn: &mut Transaction<'_>, approval: &ApprovalRecord) -> TransactionResult<bool> {
    if approval.status != ApprovalStatus::Pending {
        return Ok(false);
    }
    // The wall clock only counts after a pause, so that setting it doesn't expire anything.
    Ok(approval.deadline <= txn.now
        || (approval.expires_at <= txn.wall && txn.is_catching_up()? && approval.outlasts_downtime.is_none()))
}

pub(super) fn decide(txn: &mut Transaction<'_>, key: &str, approval: &mut ApprovalRecord, status: ApprovalStatus) {
    approval.status = status;
    approval.decided_at = Some(txn.wall);
    txn.wake(format!("approval/{key}"));
    txn.work
        .cue_wait(Cue::TargetEnded, StoredKind::Approval, approval.origin());
}

pub(super) fn cancel(txn: &mut Transaction<'_>, request: CancelApproval) -> TransactionResult<ApprovalRef> {
    let by = txn.require_principal()?;
    let (key, mut approval) = txn.resolve::<ApprovalRecord>(Noun::Approval, &request.approval, |record| &record.id)?;
    require_pending(txn, &key, &approval)?;

    if approval.requested_by != by {
        return Err(Refusal::Stale {
            noun: Noun::Approval,
            id: key,
            owner: Some(approval.requested_by),
            current: None,
        }
        .into());
    }

    decide(txn, &key, &mut approval, ApprovalStatus::Cancelled);
    txn.put(&key, &approval)?;
    Ok(status_reply(key, &approval))
}

pub(super) fn consume(txn: &mut Transaction<'_>, request: ConsumeApproval) -> TransactionResult<Consumed> {
    let by = txn.require_principal()?;
    let (key, mut approval) = txn.resolve::<ApprovalRecord>(Noun::Approval, &request.approval, |record| &record.id)?;

    // A requester that restarted may have a different name, so the key or the task also counts as proof.
    let is_proof = |given: &Option<String>, stored: &Option<String>| given.is_some() && given == stored;
    if approval.requested_by != by
        && !is_proof(&request.key, &approval.key)
        && !is_proof(&request.task, &approval.parent)
    {
        return Err(Policy::NotRequester.into());
    }

    // A transaction only processes a few due items, so this one may have expired but still be pending.
    if is_overdue(txn, &approval)? {
        decide(txn, &key, &mut approval, ApprovalStatus::Expired);
        txn.put(&key, &approval)?;
    }

    let consumed = approval.status == ApprovalStatus::Approved && approval.consumed_at.is_none();
    if consumed {
        approval.consumed_at = Some(txn.wall);
        txn.put(&key, &approval)?;
    }

    Ok(Consumed {
        key,
        status: approval.status,
        consumed,
        requested_by: approval.requested_by,
        digest: approval.digest,
        expires_at: approval.expires_at,
        votes: approval.votes,
    })
}

pub(super) fn expire(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(mut approval) = txn.get::<ApprovalRecord>(key)? else {
        return Ok(());
    };

    // Only pending approvals become due, so this never overwrites a decision.
    decide(txn, key, &mut approval, ApprovalStatus::Expired);
    txn.put(key, &approval)
}
