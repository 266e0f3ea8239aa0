//! Processes whatever is due: expired sessions, deadlines, offers and waits.

use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::step::{Step, StepResult};
use crate::machine::{approval, calendar, lock, session, task, workflow};
use crate::record::{ClientRecord, KeyRecord, RingRecord};
use crate::table::Table;

/// Processes up to `limit` due items, and hands over the locks that this frees.
pub(super) fn reap(step: &mut Step<'_>, limit: usize) -> StepResult<()> {
    for entry in step.due_entries(limit)? {
        // Changed records slow down a step's scans, so leave the rest to later steps.
        if step.is_full() {
            break;
        }

        let [_, _, table, key] = entry.parts()[..] else {
            continue;
        };
        let Some(table) = Table::parse(table) else {
            continue;
        };
        // Processing an earlier item may have dealt with this one already.
        if !step.is_indexed(&entry) {
            continue;
        }

        step.reaped += 1;
        match table {
            Table::Session => session::handle_due(step, key)?,
            Table::Lock => lock::handle_due(step, key)?,
            Table::LockTicket => lock::time_out_waiter(step, key)?,
            Table::Handover => lock::resume_handover(step, key)?,
            Table::Task => {
                if !workflow::recheck(step, key)? {
                    task::handle_due(step, key)?;
                }
            }
            Table::TaskTicket => task::time_out_waiter(step, key)?,
            Table::Approval => approval::expire(step, key)?,
            Table::Client => delete_client(step, key)?,
            Table::Key => match KeyKind::from_key(key) {
                Some(KeyKind::Cancellation) => workflow::continue_cancelling(step, key)?,
                Some(KeyKind::CatchUp) => calendar::catch_up(step)?,
                Some(KeyKind::Sweep) => task::sweep_tag(step, &key[KeyKind::Sweep.prefix().len()..]).map(drop)?,
                Some(KeyKind::TaskKey) => task::expire_key(step, key)?,
                _ => step.delete::<KeyRecord>(key)?,
            },
            // The key belongs to a task whose state has changed, and whose dependents haven't all been updated yet.
            Table::Dependency => task::update_dependents(step, key)?,
            // These tables have no deadlines. They're listed so that adding a table forces a decision here.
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

    workflow::follow_cues(step)?;
    lock::hand_over_paths(step)
}

/// Deletes an inactive client's replay slots.
fn delete_client(step: &mut Step<'_>, client: &str) -> StepResult<()> {
    for slot in 0..limits::REPLAY_WINDOW {
        step.delete_if_stored::<RingRecord>(&format!("{client}/{slot}"))?;
    }
    step.delete::<ClientRecord>(client)
}
