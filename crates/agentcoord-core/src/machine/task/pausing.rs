//! Begins and ends pauses. Either takes effect at once, and a *sweep* then moves the tasks, one batch per transaction.

use super::dispatch::make_ready;
use super::group;
use super::line::sweep_later;
use super::paused::{is_paused, set_aside};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::table::Range;
use crate::task::facts::flow::parse_group_tag;
use crate::task::{Pause, PauseTasks, ResumeTasks, SweepTasks, Swept};
use crate::time::NEVER;

pub(in crate::machine) fn pause(txn: &mut Transaction<'_>, request: PauseTasks) -> TransactionResult<Swept> {
    let by = txn.require_principal()?;
    let name = Pause::name(&request.tag);
    let earlier = txn.get_typed::<Pause>(&name)?;
    let has_changed = earlier.is_none();

    if has_changed || request.reason.is_some() {
        let pause = Pause {
            tag: request.tag.clone(),
            by,
            reason: request.reason,
            since: earlier.map_or(txn.wall, |earlier| earlier.since),
        };
        txn.put_typed(&name, &pause, NEVER)?;
        txn.work.has_pauses = None;
    }

    let has_more = sweep_tag(txn, &request.tag)?;
    Ok(Swept { has_changed, has_more })
}

pub(in crate::machine) fn resume(txn: &mut Transaction<'_>, request: ResumeTasks) -> TransactionResult<Swept> {
    txn.require_principal()?;
    let has_changed = txn.delete_if_stored::<KeyRecord>(&KeyKind::Pause.key(Pause::name(&request.tag)))?;
    txn.work.has_pauses = None;

    let has_more = sweep_tag(txn, &request.tag)?;
    Ok(Swept { has_changed, has_more })
}

pub(in crate::machine) fn sweep(txn: &mut Transaction<'_>, request: SweepTasks) -> TransactionResult<Swept> {
    Ok(Swept {
        has_changed: false,
        has_more: sweep_tag(txn, &request.tag)?,
    })
}

/// Moves as many of a tag's tasks to where they belong as fit in this transaction. Returns whether any are left.
pub(in crate::machine) fn sweep_tag(txn: &mut Transaction<'_>, tag: &str) -> TransactionResult<bool> {
    let reminder = KeyKind::Sweep.key(tag);
    txn.delete_if_stored::<KeyRecord>(&reminder)?;

    if is_paused(txn, tag)? {
        set_ready_tasks_aside(txn, tag)?;
    } else {
        bring_tasks_back(txn, tag)?;
    }
    if let Some(name) = parse_group_tag(tag) {
        group::refill(txn, name)?;
    }
    let next = txn.get::<KeyRecord>(&reminder)?;
    Ok(next.is_some_and(|next| next.expires == 0))
}

fn set_ready_tasks_aside(txn: &mut Transaction<'_>, tag: &str) -> TransactionResult<()> {
    for entry in txn.scan(&Range::under(&["ready", tag]), limits::WORK_PER_STEP + 1)? {
        if txn.is_full() {
            return sweep_later(txn, tag);
        }
        if let Some(task) = txn.get::<TaskRecord>(entry.key())? {
            set_aside(txn, tag, entry.key(), task)?;
        }
    }
    Ok(())
}

fn bring_tasks_back(txn: &mut Transaction<'_>, tag: &str) -> TransactionResult<()> {
    for key in txn.list_keys(&["paused", tag], limits::WORK_PER_STEP + 1)? {
        if txn.is_full() {
            return sweep_later(txn, tag);
        }
        if let Some(mut task) = txn.get::<TaskRecord>(&key)? {
            task.paused_by = None;
            make_ready(txn, &key, task)?;
        }
    }
    Ok(())
}
