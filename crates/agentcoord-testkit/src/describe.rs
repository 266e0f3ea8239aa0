//! Readable forms of stored records, for comparing two backends.

use agentcoord_core::agent::PulseRecord;
use agentcoord_core::op::decode;
use agentcoord_core::record::{
    AgentRecord, ApprovalRecord, AuditRecord, ClientRecord, DependencyRecord, FailedAttemptRecord, Group,
    HandoverRecord, InboxRecord, KeyRecord, LetterRecord, LockRecord, LockTicketRecord, MessageRecord, PrunedImport,
    RingRecord, SealRecord, SessionRecord, StepRecord, TaskRecord, TaskTicketRecord, ThreadRecord, WaitRecord,
};
use agentcoord_core::table::{Record, Table};

/// Formats a stored record, regardless of its field order. For a replay slot, this only shows whether there's a
/// response, because two dialects may encode the same response differently. The content is compared when the request is
/// repeated.
pub fn describe(table: Table, bytes: &[u8]) -> String {
    fn as_record<T: Record>(bytes: &[u8]) -> String {
        match decode::<T>(bytes, T::TABLE.name()) {
            Ok(record) => format!("{record:?}"),
            Err(_) => format!("unreadable {}: {}", T::TABLE.name(), bytes.escape_ascii()),
        }
    }
    match table {
        Table::Agent => as_record::<AgentRecord>(bytes),
        Table::Session => as_record::<SessionRecord>(bytes),
        Table::Pulse => as_record::<PulseRecord>(bytes),
        Table::Lock => as_record::<LockRecord>(bytes),
        Table::LockTicket => as_record::<LockTicketRecord>(bytes),
        Table::Handover => as_record::<HandoverRecord>(bytes),
        Table::Task => as_record::<TaskRecord>(bytes),
        Table::TaskTicket => as_record::<TaskTicketRecord>(bytes),
        Table::FailedAttempt => as_record::<FailedAttemptRecord>(bytes),
        Table::Dependency => as_record::<DependencyRecord>(bytes),
        Table::Group => as_record::<Group>(bytes),
        Table::Step => as_record::<StepRecord>(bytes),
        Table::Wait => as_record::<WaitRecord>(bytes),
        Table::Letter => as_record::<LetterRecord>(bytes),
        Table::PrunedImport => as_record::<PrunedImport>(bytes),
        Table::Thread => as_record::<ThreadRecord>(bytes),
        Table::Message => as_record::<MessageRecord>(bytes),
        Table::Approval => as_record::<ApprovalRecord>(bytes),
        Table::Audit => as_record::<AuditRecord>(bytes),
        Table::Seal => as_record::<SealRecord>(bytes),
        Table::Key => as_record::<KeyRecord>(bytes),
        Table::Client => as_record::<ClientRecord>(bytes),
        Table::Inbox => as_record::<InboxRecord>(bytes),
        Table::Ring => match decode::<RingRecord>(bytes, "ring") {
            Ok(slot) => format!("{} {} void={}", slot.request, slot.digest, slot.answer.is_empty()),
            Err(_) => format!("unreadable ring: {}", bytes.escape_ascii()),
        },
    }
}
