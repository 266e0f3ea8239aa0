//! Makes waits count the time during which the lease clock was paused.
//!
//! Waits are indexed by lease time, which stands still between two epochs. So the
//! first transaction of an epoch starts a pass over the `due` index, which brings each wait forward to its wall time.
//! Doing that twice is harmless, so another epoch simply starts the pass again.

use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::{approval, task};
use crate::record::{ApprovalRecord, KeyRecord, TaskRecord};
use crate::table::{Range, Table};
use crate::task::TaskStatus;

/// Corrects as many waits as fit in this transaction.
pub(super) fn catch_up(txn: &mut Transaction<'_>) -> TransactionResult<()> {
    let Some(position) = txn.get::<KeyRecord>(KeyKind::CatchUp.prefix())? else {
        return Ok(());
    };
    let mut rest = Range::under(&["due"]);
    rest.from = position.key.into_bytes();

    for (visited, entry) in txn.scan(&rest, limits::WORK_PER_STEP + 1)?.into_iter().enumerate() {
        if txn.is_full() || visited == limits::WORK_PER_STEP {
            rest.from = entry.0;
            return txn.catch_up_from(&rest);
        }

        match entry.parts().get(2).copied().and_then(Table::parse) {
            Some(Table::Approval) => correct_approval(txn, entry.key())?,
            Some(Table::Task) => correct_task(txn, entry.key())?,
            _ => {}
        }
    }
    txn.delete::<KeyRecord>(KeyKind::CatchUp.prefix())
}

fn correct_approval(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(mut approval) = txn.get::<ApprovalRecord>(key)? else {
        return Ok(());
    };
    if approval.outlasts_downtime.is_some() {
        return Ok(());
    }

    let left = approval.expires_at.saturating_sub(txn.wall);
    if left == 0 {
        approval::expire(txn, key)?;
    } else if txn.now + left < approval.deadline {
        approval.deadline = txn.now + left;
        txn.put(key, &approval)?;
    }
    Ok(())
}

fn correct_task(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let task = txn.get::<TaskRecord>(key)?;
    let Some(mut task) = task.filter(|task| task.status == TaskStatus::Scheduled) else {
        return Ok(());
    };

    if let (Some(retry_at), Some(retry_wall)) = (task.retry_at, task.retry_wall) {
        let corrected = txn.now + retry_wall.saturating_sub(txn.wall);
        if corrected < retry_at {
            task.retry_at = Some(corrected);
            task::enqueue(txn, key, task)?;
        }
    }
    Ok(())
}
