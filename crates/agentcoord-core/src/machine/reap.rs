//! Processes whatever is due: expired sessions, deadlines, offers and waits.

use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::{approval, calendar, lock, session, task, workflow};
use crate::record::{ClientRecord, KeyRecord, RingRecord};
use crate::table::Table;

/// Processes up to `limit` due items, and hands over the locks that this frees.
pub(super) fn reap(txn: &mut Transaction<'_>, limit: usize) -> TransactionResult<()> {
    for entry in txn.due_entries(limit)? {
        // Changed records slow down a transaction's scans, so leave the rest to later ones.
        if txn.is_full() {
            break;
        }

        let [_, _, table, key] = entry.parts()[..] else {
            continue;
        };
        let Some(table) = Table::parse(table) else {
            continue;
        };
        // Processing an earlier item may have dealt with this one already.
        if !txn.is_indexed(&entry) {
            continue;
        }

        txn.reaped += 1;
        match table {
            Table::Session => session::handle_due(txn, key)?,
            Table::Lock => lock::handle_due(txn, key)?,
            Table::LockTicket => lock::time_out_waiter(txn, key)?,
            Table::Handover => lock::resume_handover(txn, key)?,
            Table::Task => task::handle_due(txn, key)?,
            Table::Wait => workflow::check_wait(txn, key)?,
            Table::TaskTicket => task::time_out_waiter(txn, key)?,
            Table::Approval => approval::expire(txn, key)?,
            Table::Client => delete_client(txn, key)?,
            Table::Key => match KeyKind::from_key(key) {
                Some(KeyKind::Cancellation) => task::continue_cancelling(txn, key)?,
                Some(KeyKind::CatchUp) => calendar::catch_up(txn)?,
                Some(KeyKind::Sweep) => task::sweep_tag(txn, &key[KeyKind::Sweep.prefix().len()..]).map(drop)?,
                Some(KeyKind::TaskKey) => task::expire_key(txn, key)?,
                _ => txn.delete::<KeyRecord>(key)?,
            },
            // The key belongs to a task whose state has changed, and whose dependents haven't all been updated yet.
            Table::Dependency => task::update_dependents(txn, key)?,
            // These tables have no deadlines. They're listed so that adding a table forces a decision here.
            Table::Agent
            | Table::Pulse
            | Table::FailedAttempt
            | Table::Group
            | Table::Step
            | Table::Letter
            | Table::PrunedImport
            | Table::Thread
            | Table::Message
            | Table::Audit
            | Table::Seal
            | Table::Ring
            | Table::Inbox => {}
        }
    }

    workflow::follow_cues(txn)?;
    lock::hand_over_paths(txn)
}

/// Deletes an inactive client's replay slots.
fn delete_client(txn: &mut Transaction<'_>, client: &str) -> TransactionResult<()> {
    for slot in 0..limits::REPLAY_WINDOW {
        txn.delete_if_stored::<RingRecord>(&format!("{client}/{slot}"))?;
    }
    txn.delete::<ClientRecord>(client)
}
