//! The rules that delete finished records, along with everything that belongs only to them.

mod cutoff;
mod outcome;
mod pass;
mod tasks;

use self::cutoff::Cutoff;
pub(super) use self::outcome::record;
use self::pass::{Pass, Visit, may_be_replayed};
use crate::approval::ApprovalStatus;
use crate::error::Policy;
use crate::history::{EraseRecord, PruneHistory, Pruned};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::agent::has_mail;
use crate::machine::succession;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::op::Actor;
use crate::principal::Principal;
use crate::record::{
    AgentRecord, ApprovalRecord, InboxRecord, KeyRecord, MessageRecord, SessionRecord, TaskRecord, ThreadRecord,
};
use crate::table::{Range, Table, index};

pub(super) fn prune(txn: &mut Transaction<'_>, request: PruneHistory) -> TransactionResult<Pruned> {
    if matches!(txn.call.actor, Actor::Session(_)) {
        return Err(Policy::HumansOnly.into());
    }

    let cutoff = Cutoff {
        // This clock advances with the lease clock. With a wall clock, one caller with the wrong time could delete
        // everything.
        finished_by: txn.state.clock.sure.saturating_sub(request.older_than),
        older_than: request.older_than,
        keep: request.keep,
    };
    let mut pruned = Pruned::default();

    for table in [Table::Thread, Table::Session] {
        // Scan one more than a transaction can delete, to find out whether anything is left.
        for entry in txn.scan(&index::finals(table), limits::WORK_PER_STEP + 1)? {
            let [_, _, finished_at, key] = entry.parts()[..] else {
                continue;
            };
            if cutoff.keeps(finished_at, txn.state.counts.finals(table)) {
                break;
            }
            if txn.is_full() || !delete_record(txn, table, key, &mut pruned)? {
                pruned.more = true;
                return Ok(pruned);
            }
        }
    }

    // These come last, because a pass over them can take many transactions without deleting anything.
    let mut approvals = Pass::load(txn, Table::Approval, &cutoff)?;
    let mut tasks = Pass::load(txn, Table::Task, &cutoff)?;
    let mut has_freed = false;
    let mut visit_task = |txn: &mut Transaction<'_>, key: &str, reads: &mut usize| {
        let task = txn.get::<TaskRecord>(key)?;
        if task
            .as_ref()
            .is_some_and(|task| tasks::has_recent_unread(task, &cutoff))
        {
            return Ok(Visit::Kept);
        }
        if tasks::is_spared(txn, key, &cutoff)? {
            return Ok(Visit::Spared);
        }
        let visit = tasks::visit(txn, key, reads, &mut has_freed)?;
        if let (Visit::Deleted, Some(task)) = (&visit, task) {
            tasks::remember_import(txn, key, task)?;
        }
        Ok(visit)
    };

    let is_complete = approvals.advance(txn, &cutoff, &mut pruned.approvals, &mut visit_approval)?
        && tasks.advance(txn, &cutoff, &mut pruned.tasks, &mut visit_task)?;
    for pass in [approvals, tasks] {
        pruned.more |= pass.close(txn, is_complete, has_freed)?;
    }
    Ok(pruned)
}

pub(super) fn erase(txn: &mut Transaction<'_>, request: EraseRecord) -> TransactionResult<Pruned> {
    if matches!(txn.call.actor, Actor::Session(_)) {
        return Err(Policy::HumansOnly.into());
    }

    let key = &request.key;
    let mut pruned = Pruned::default();
    if request.is_approval {
        let approval = txn.get::<ApprovalRecord>(key)?;
        if approval.is_none_or(|approval| approval.status != ApprovalStatus::Pending) {
            pruned.approvals = matches!(visit_approval(txn, key, &mut 0)?, Visit::Deleted).into();
        }
    } else if txn.get::<TaskRecord>(key)?.is_none_or(|task| task.status.is_final()) {
        let visit = tasks::visit(txn, key, &mut 0, &mut false)?;
        pruned.tasks = matches!(visit, Visit::Deleted).into();
        pruned.more = matches!(visit, Visit::Postponed);
    }
    Ok(pruned)
}

/// Deletes a record. Returns `false`, and keeps the record, if the transaction fills up before everything that belongs
/// to it has been deleted.
fn delete_record(txn: &mut Transaction<'_>, table: Table, key: &str, pruned: &mut Pruned) -> TransactionResult<bool> {
    let (is_deleted, counter) = match table {
        Table::Thread => (delete_thread(txn, key, &mut pruned.agents)?, &mut pruned.threads),
        _ => (delete_session(txn, key, &mut pruned.agents)?, &mut pruned.sessions),
    };
    if is_deleted {
        *counter += 1;
    }
    Ok(is_deleted)
}

/// Deletes a thread's messages, newest first, and then the thread. The thread's count tracks how many are left.
fn delete_thread(txn: &mut Transaction<'_>, key: &str, deleted_agents: &mut u64) -> TransactionResult<bool> {
    let Some(mut thread) = txn.get::<ThreadRecord>(key)? else {
        return Ok(true);
    };

    // Newest first, so that the messages that are left are numbered from 1 to `count`.
    while thread.count > 0 && !txn.is_full() {
        let message_key = MessageRecord::key(key, thread.count);
        if let Some(record) = txn.get::<MessageRecord>(&message_key)? {
            txn.delete_blob("message", &record.id, "text");
            txn.delete::<MessageRecord>(&message_key)?;
        }
        thread.count -= 1;
    }
    if thread.count > 0 {
        txn.put(key, &thread)?;
        return Ok(false);
    }

    txn.delete::<ThreadRecord>(key)?;
    for address in thread.audience.iter().flatten() {
        delete_recipient(txn, address, deleted_agents)?;
    }
    Ok(true)
}

/// Deletes what was only kept because an inbox had messages: an agent without a session, and its read mark.
fn delete_recipient(txn: &mut Transaction<'_>, address: &str, deleted_agents: &mut u64) -> TransactionResult<()> {
    let Some(name) = Principal::parse_agent(address) else {
        return Ok(());
    };
    if has_mail(txn, name)? {
        return Ok(());
    }

    if let Some(entry) = txn.scan(&Range::under(&["name", name]), 1)?.pop()
        && let Some(agent) = txn.get::<AgentRecord>(entry.key())?
    {
        if has_live_session(txn, entry.key())? || txn.get::<SessionRecord>(agent.session.as_str())?.is_some() {
            return Ok(());
        }
        txn.delete::<AgentRecord>(entry.key())?;
        *deleted_agents += 1;
    }
    txn.delete::<InboxRecord>(address)
}

/// Deletes an approval, unless its task still needs it.
fn visit_approval(txn: &mut Transaction<'_>, key: &str, _reads: &mut usize) -> TransactionResult<Visit> {
    let Some(approval) = txn.get::<ApprovalRecord>(key)? else {
        return Ok(Visit::Deleted);
    };
    if may_be_replayed(txn, approval.origin())? {
        return Ok(Visit::Kept);
    }

    let blobs = [
        ("payload", approval.has_payload),
        ("diff", approval.has_diff),
        ("schema", approval.has_schema),
        ("reply", approval.has_reply),
    ];
    for (field, is_stored) in blobs {
        if is_stored == Some(true) {
            txn.delete_blob("approval", &approval.id, field);
        }
    }

    delete_idempotency_key(txn, approval.key.as_deref(), key)?;
    txn.delete::<ApprovalRecord>(key)?;
    Ok(Visit::Deleted)
}

/// Deletes an approval's idempotency key if it still points to that approval. The verdict can no longer be consumed, so
/// a repeated request asks for a new one.
fn delete_idempotency_key(
    txn: &mut Transaction<'_>,
    idempotency_key: Option<&str>,
    key: &str,
) -> TransactionResult<()> {
    let Some(idempotency_key) = idempotency_key.map(|name| KeyKind::ApprovalKey.key(name)) else {
        return Ok(());
    };

    let existing = txn.get::<KeyRecord>(&idempotency_key)?;
    if existing.is_some_and(|existing| existing.key == key) {
        txn.delete::<KeyRecord>(&idempotency_key)?;
    }
    Ok(())
}

/// Deletes a session, along with its agent if this was the agent's last session.
fn delete_session(txn: &mut Transaction<'_>, key: &str, deleted_agents: &mut u64) -> TransactionResult<bool> {
    let Some(session) = txn.get::<SessionRecord>(key)? else {
        return Ok(true);
    };
    txn.delete::<SessionRecord>(key)?;

    let Some(agent) = txn.get::<AgentRecord>(&session.agent)? else {
        return Ok(true);
    };
    // The agent may have started another session since.
    let is_latest = agent.session.as_str() == key;
    if !is_latest || has_live_session(txn, &session.agent)? {
        return Ok(true);
    }

    if !is_kept_for_mail(txn, &agent)? {
        txn.delete::<AgentRecord>(&session.agent)?;
        *deleted_agents += 1;
        delete_recipient(txn, &Principal::Agent(&session.name).to_string(), deleted_agents)?;
    }
    Ok(true)
}

fn has_live_session(txn: &mut Transaction<'_>, agent_key: &str) -> TransactionResult<bool> {
    Ok(!txn.scan(&Range::under(&["live", agent_key]), 1)?.is_empty())
}

/// Returns whether an agent has messages that may still be read, by a resumed conversation or a process's successor.
fn is_kept_for_mail(txn: &mut Transaction<'_>, agent: &AgentRecord) -> TransactionResult<bool> {
    if !has_mail(txn, &agent.name)? {
        return Ok(false);
    }

    // Only conversations have a key, and they can be resumed.
    let is_conversation = !agent.key.is_empty();
    // A successor that starts later can only find a numbered name, such as `reviewer-2`, through its agent.
    let is_numbered = agent.name != agent.base;
    if is_conversation || is_numbered {
        return Ok(true);
    }

    let address = Principal::Agent(&agent.name).to_string();
    Ok(!succession::list_candidates(txn, &address)?.is_empty())
}
