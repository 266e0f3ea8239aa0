//! The rules for what earlier releases have stored, which is never converted in bulk. Mirrors `lua/formats.lua`.

use super::transaction::{Transaction, TransactionResult};
use crate::approval::CalendarStart;
use crate::key_table::KeyKind;
use crate::record::ApprovalRecord;
use crate::task::HistoryStart;
use crate::time::NEVER;
use crate::workflow::CallLogRecord;

/// Records that approvals follow the calendar from this new one on, unless that has been recorded before.
pub(super) fn start_calendar(txn: &mut Transaction<'_>, seq: u64) -> TransactionResult<()> {
    if txn.get_typed::<CalendarStart>("")?.is_some() {
        return Ok(());
    }
    txn.put_typed("", &CalendarStart { seq }, NEVER)
}

/// Returns whether an approval counts the time during which the lease clock is paused.
pub(super) fn follows_calendar(txn: &mut Transaction<'_>, approval: &ApprovalRecord) -> TransactionResult<bool> {
    let start = txn.get_typed::<CalendarStart>("")?;
    Ok(start.is_some_and(|start| start.seq <= approval.seq))
}

/// Records that the groups list every finished task from this new one on, unless that has been recorded before.
pub(super) fn start_group_history(txn: &mut Transaction<'_>, seq: u64) -> TransactionResult<()> {
    if txn.get_typed::<HistoryStart>("")?.is_some() {
        return Ok(());
    }

    let has_earlier_members = !txn.scan(&KeyKind::Membership.all_entries(), 1)?.is_empty();
    let seq = if has_earlier_members { seq } else { 0 };
    txn.put_typed("", &HistoryStart { seq }, NEVER)
}

/// Returns whether a step has followed the rejection that ended a task. Releases up to 6d425f0a don't store
/// [`CallLogRecord::reaction`], but that's the only advice that they give after a rejection.
pub(super) fn has_reacted_to_rejection(log: &CallLogRecord) -> bool {
    log.is_rejected && !log.advice.is_empty() && !log.ended_by.is_empty()
}
