//! Ends sessions, and hands over what they held, a bounded amount per transaction.

use crate::agent::{EXPIRY_REASON, PulseRecord, SessionKind};
use crate::engine::session_end_topic;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::workers;
use crate::machine::{lock, succession, task};
use crate::principal::Principal;
use crate::record::SessionRecord;
use crate::table::{Table, index};

/// Handles a session that's due: extends its deadline if there was a heartbeat, ends it if it has expired, or continues
/// cleaning it up.
pub(super) fn handle_due(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(session) = txn.get::<SessionRecord>(key)? else {
        return Ok(());
    };
    if session.ended_at.is_some() {
        release_holdings(txn, key, session)?;
        return Ok(());
    }

    let last_heartbeat = txn.last_heartbeat(key)?;
    if let Some(session) = session.clone().check_heartbeat(last_heartbeat, &txn.state.clock) {
        return txn.put(key, &session);
    }

    let reason = match session.kind {
        SessionKind::Process => EXPIRY_REASON,
        SessionKind::Shell => "no call within its time to live",
    };
    end_session(txn, key, session, reason).map(drop)
}

/// Ends a session, which invalidates everything that refers to it. Its holdings are handed over a bounded amount per
/// transaction.
pub(super) fn end_session(
    txn: &mut Transaction<'_>,
    key: &str,
    session: SessionRecord,
    reason: &str,
) -> TransactionResult<u64> {
    let session = mark_ended(txn, key, session, reason)?;
    release_holdings(txn, key, session)
}

pub(super) fn mark_ended(
    txn: &mut Transaction<'_>,
    key: &str,
    mut session: SessionRecord,
    reason: &str,
) -> TransactionResult<SessionRecord> {
    session.ended_at = Some(txn.wall);
    session.reason = Some(reason.to_owned());
    // This makes the session due immediately, so that any later transaction continues with its holdings.
    session.settling = Some(true);
    txn.put(key, &session)?;
    workers::keep_runs(txn, key)?;
    workers::open_vacancies(txn, key, &session)?;

    if let Some(client) = &session.client {
        // Someone else may have ended the session. Its process must not carry on as if it still had its locks and
        // tasks.
        txn.wake(session_end_topic(key, client));
    }

    let address = Principal::Agent(&session.name).to_string();
    if succession::is_vacant(txn, &address)? {
        succession::wake_candidates(txn, &address)?;
    }
    Ok(session)
}

/// Hands over up to a transaction's worth of an ended session's holdings.
pub(super) fn release_holdings(
    txn: &mut Transaction<'_>,
    key: &str,
    mut session: SessionRecord,
) -> TransactionResult<u64> {
    let holdings = txn.scan(&index::owned_by(key), limits::WORK_PER_STEP)?;
    let is_last_batch = holdings.len() < limits::WORK_PER_STEP;
    let reason = session.reason.clone().unwrap_or_default();

    for entry in &holdings {
        let [_, _, table, holding] = entry.parts()[..] else {
            continue;
        };
        match Table::parse(table) {
            Some(Table::Lock) => lock::release_lock(txn, holding)?,
            Some(Table::LockTicket) => lock::remove_waiter(txn, holding)?,
            Some(Table::Task) => task::handle_crash(txn, holding, &reason, session.evicted == Some(true))?,
            Some(Table::TaskTicket) => task::remove_waiter(txn, holding)?,
            _ => {}
        }
    }

    if is_last_batch {
        // The record hasn't changed since it was read, because an ended session gets no notices and nothing else writes
        // to it.
        session.settling = None;
        txn.put(key, &session)?;
        txn.delete::<PulseRecord>(key)?;
    }
    Ok(holdings.len() as u64)
}
