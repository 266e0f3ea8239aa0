//! Settles what is due: expired sessions, deadlines, offers and waits.

use crate::limits;
use crate::machine::step::{Ruled, Step};
use crate::machine::{approval, ends, lock, task};
use crate::record::{ClientRecord, RingRecord};
use crate::table::Table;

/// Settles at most `limit` due items, and passes on the locks that this has freed.
pub(super) fn reap(step: &mut Step<'_>, limit: usize) -> Ruled<()> {
    for entry in step.due(limit)? {
        // Changed records make the scans of a step longer, so the rest is left to later steps.
        if step.is_full() {
            break;
        }
        let [_, _, table, key] = entry.parts()[..] else {
            continue;
        };
        let Some(table) = Table::parse(table).filter(|_| step.is_indexed(&entry)) else {
            continue;
        };
        step.settled += 1;
        match table {
            Table::Session => ends::recheck(step, key)?,
            Table::Lock => lock::overdue(step, key)?,
            Table::LockTicket => lock::give_up(step, key)?,
            Table::Handover => lock::resume(step, key)?,
            Table::Task => task::overdue(step, key)?,
            Table::TaskTicket => task::give_up(step, key)?,
            Table::Approval => approval::expire(step, key)?,
            Table::Client => forget(step, key)?,
            Table::Key => step.delete::<crate::record::KeyRecord>(key)?,
            // The key is that of a task that has changed its state, and has dependents that do not know it yet.
            Table::Dependency => task::update_dependents(step, key)?,
            // Tables without deadlines. They are listed so that a new table does not compile without a decision.
            Table::Agent
            | Table::Pulse
            | Table::FailedAttempt
            | Table::Thread
            | Table::Message
            | Table::Audit
            | Table::Seal
            | Table::Ring
            | Table::Inbox => {}
        }
    }
    lock::hand_over(step)
}

/// Deletes the replay slots of a client that has been inactive.
fn forget(step: &mut Step<'_>, client: &str) -> Ruled<()> {
    for slot in 0..limits::REPLAY_WINDOW {
        let key = format!("{client}/{slot}");
        // Deleting a slot that does not exist would count as a change, and fill the step.
        if step.get::<RingRecord>(&key)?.is_some() {
            step.delete::<RingRecord>(&key)?;
        }
    }
    step.delete::<ClientRecord>(client)
}
