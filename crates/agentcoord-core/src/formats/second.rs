//! The format of schemas 1 and 2, which every release up to dc82d086 stored, apart from the first.
//!
//! Its tables and their fields were frozen. So it kept a task's newer facts in its key, tags and note, and in *side
//! records* in the `key` table, which also held steps, messages and five indexes. Its other records are today's.

#[cfg(test)]
mod fact_tests;
mod records;
mod side;
mod task;
#[cfg(test)]
mod tests;
mod texts;
mod waits;

use std::collections::{BTreeMap, HashMap, HashSet};

use serde_bytes::ByteBuf;

pub(super) use self::records::OldTask;
use self::records::{CallLog, OldGroup, OldImport, OldLetter, decode_members, decode_step};
use self::side::Side;
use self::task::{attach_blobs, attach_side_records, upgrade_task};
use self::waits::Workflows;
use super::{Converted, Earlier};
use crate::error::{Error, Result};
use crate::key_table::KeyKind;
use crate::message_pack::decode_prefix;
use crate::op::decode;
use crate::record::{
    ApprovalRecord, DependencyRecord, Event, FailedAttemptRecord, Group, Image, KeyRecord, PrunedImport, State,
    TaskRecord,
};
use crate::snapshot::Snapshot;
use crate::table::{Record, Shape, Table};
use crate::task::facts::flow::group_tag;
use crate::task::{Membership, TIMED_OUT};
use crate::workflow::split_step_key;

type Records = Vec<(Table, String, ByteBuf)>;

/// Converts everything to today's format.
pub(super) fn upgrade(earlier: Earlier) -> Result<Converted> {
    let stored_state = earlier.state.unwrap_or_default();
    // What follows it in the last release only vouched for a count of read messages.
    let (state, _) = decode_prefix::<State>(&stored_state).map_err(|error| Error::corrupt("shared state", error))?;

    let decode_event = |bytes: Vec<u8>| decode::<Event>(&bytes, "event");
    let mut events = earlier
        .events
        .into_iter()
        .map(decode_event)
        .collect::<Result<Vec<_>>>()?;
    let side = Side::collect(&earlier.records, &events)?;

    let mut blobs = earlier.blobs;
    let mut tasks = BTreeMap::new();
    let mut dependencies = Vec::new();
    let mut others = Vec::new();
    for ((table, key), bytes) in earlier.records {
        match Table::parse(&table).ok_or_else(|| Error::corrupt(&table, "no release has such a table"))? {
            Table::Task => {
                let mut task = upgrade_task(decode(&bytes, &format!("task/{key}"))?, &side)?;
                attach_side_records(&key, &mut task, &side)?;
                attach_blobs(&mut task, &side, &mut blobs)?;
                tasks.insert(key, task);
            }
            Table::Dependency => dependencies.push(decode(&bytes, &format!("dependency/{key}"))?),
            Table::Key => {}
            table => others.push((table, key, bytes)),
        }
    }

    let mut records = Records::new();
    for (table, key, bytes) in others {
        let bytes = upgrade_other(table, &key, bytes, &side)?;
        records.push((table, key, bytes.into()));
    }
    number_dependencies(dependencies, &tasks, &mut records)?;
    let mut workflows = Workflows::default();
    upgrade_key_table(&side, &tasks, &mut workflows, &mut records)?;
    workflows.upgrade(&mut tasks, &blobs, &state.clock, &mut records)?;
    delete_stray_blobs(&tasks, &mut blobs);
    for (key, task) in tasks {
        add(&mut records, key, &task)?;
    }
    records.sort_by(|one, other| (one.0, &one.1).cmp(&(other.0, &other.1)));
    // A group's sweep may have been due already.
    records.dedup_by(|one, other| (one.0, &one.1) == (other.0, &other.1));

    for event in &mut events {
        let images = std::mem::take(&mut event.images).into_iter();
        let images = images.filter_map(|image| upgrade_image(image, &side).transpose());
        event.images = images.collect::<Result<_>>()?;
    }

    let blobs = blobs.into_iter().map(|(name, bytes)| (name, bytes.into())).collect();
    let snapshot = Snapshot { state, records, blobs };
    Ok(Converted { snapshot, events })
}

fn add<R: Record>(records: &mut Records, key: String, record: &R) -> Result<()> {
    records.push((R::TABLE, key, record.stored()?.into()));
    Ok(())
}

/// Converts a record of any table but `task` and `key`.
fn upgrade_other(table: Table, key: &str, bytes: Vec<u8>, side: &Side) -> Result<Vec<u8>> {
    let name = || format!("{}/{key}", table.name());
    match table {
        Table::Approval => {
            let mut approval: ApprovalRecord = decode(&bytes, &name())?;
            if let Some((task, step)) = approval.key.as_deref().and_then(texts::parse_origin) {
                approval.parent = Some(task.to_owned());
                approval.parent_step = (step != approval.action_type).then(|| step.to_owned());
                approval.key = None;
                approval.session = None;
            }
            // Its release promised that a request would outlast any downtime.
            approval.outlasts_downtime = (approval.seq < side.calendar_start).then_some(true);
            approval.stored()
        }
        Table::FailedAttempt => {
            let mut attempt: FailedAttemptRecord = decode(&bytes, &name())?;
            attempt.is_timeout = attempt.crashed.filter(|_| attempt.reason == TIMED_OUT);
            attempt.stored()
        }
        _ => Ok(bytes),
    }
}

/// A task used to get its dependencies' results in the order in which they were created, with the pruned ones last.
fn number_dependencies(
    mut edges: Vec<DependencyRecord>,
    tasks: &BTreeMap<String, TaskRecord>,
    records: &mut Records,
) -> Result<()> {
    edges.sort_by_cached_key(|edge| tasks.get(&edge.dependency).map_or(u64::MAX, TaskRecord::created_seq));

    let mut counts = HashMap::<String, u32>::new();
    for mut edge in edges {
        let count = counts.entry(edge.dependent.clone()).or_default();
        *count += 1;
        edge.position = Some(*count);
        add(records, DependencyRecord::key(&edge.dependency, &edge.dependent), &edge)?;
    }
    Ok(())
}

/// Moves the `key` table's records to their own tables, or keeps them. The side records that have become fields or
/// index entries are left out, and so is whatever an earlier release left behind when it deleted a task.
fn upgrade_key_table(
    side: &Side,
    tasks: &BTreeMap<String, TaskRecord>,
    workflows: &mut Workflows,
    records: &mut Records,
) -> Result<()> {
    let keys_by_id: HashMap<&str, &str> = tasks.iter().map(|(key, task)| (task.id.as_str(), &**key)).collect();

    for (key, record) in &side.records {
        let (kind, name) = key.split_once('/').unwrap_or_default();
        let [id, step_kind, _] = split_step_key(name);
        match (kind, keys_by_id.get(id)) {
            ("saved", Some(task)) => {
                // A long task always had a tail, which only hid its steps once a retry had replaced its call log.
                let log = side.read::<CallLog>("calls", id)?;
                if step_kind != "tail" || !log.is_some_and(|log| log.is_long) {
                    let (key, step) = decode_step(name, record, task)?;
                    workflows.steps.insert(key, step);
                }
            }
            ("calls", Some(_)) => add(records, key.clone(), &upgrade_call_log(key, record)?)?,
            ("letter", Some(task)) => {
                let letter = decode_members::<OldLetter>(key, record)?.upgrade(tasks[*task].id.clone());
                workflows.letters.insert(name.to_owned(), letter);
            }
            ("imported", _) => {
                let import = PrunedImport::from(decode_members::<OldImport>(key, record)?);
                add(records, name.to_owned(), &import)?;
            }
            ("group", _) => upgrade_group(name, decode_members(key, record)?, side, tasks, records)?,
            ("calls", None) => {}
            _ if KeyKind::from_key(key).is_some() => add(records, key.clone(), record)?,
            _ => {}
        }
    }
    Ok(())
}

fn upgrade_call_log(key: &str, record: &KeyRecord) -> Result<KeyRecord> {
    let log: CallLog = decode_members(key, record)?;
    let mut members: BTreeMap<String, serde_json::Value> = decode_members(key, record)?;
    members.remove("is_long");

    // Releases up to 6d425f0a didn't store the reaction, but that's the only advice that they gave after a rejection.
    if log.is_rejected && !log.advice.is_empty() && !log.ended_by.is_empty() {
        members.insert("has_unnamed_reaction".to_owned(), true.into());
    }
    Ok(KeyRecord {
        key: serde_json::to_string(&members).map_err(|error| Error::corrupt(key, error))?,
        ..record.clone()
    })
}

fn upgrade_group(
    name: &str,
    old: OldGroup,
    side: &Side,
    tasks: &BTreeMap<String, TaskRecord>,
    records: &mut Records,
) -> Result<()> {
    // An earlier release didn't free a place when it finished a task. A sweep does that, and fills it again.
    let is_finished = |key: &str| tasks.get(key).is_none_or(|task| task.status.is_final());
    let has_stale_cleanups = old.has_cleanups && side.list_cleanups(name).any(is_finished);
    if old.admitted.iter().any(|key| is_finished(key)) || has_stale_cleanups {
        let sweep = KeyRecord {
            key: String::new(),
            digest: String::new(),
            expires: 0,
        };
        // This goes first, so that it takes the place of a later one.
        records.insert(
            0,
            (Table::Key, KeyKind::Sweep.key(group_tag(name)), sweep.stored()?.into()),
        );
    }

    let mut members = old
        .admitted
        .iter()
        .filter_map(|key| tasks.get(key)?.membership.as_ref());
    let group = Group {
        limit: old.limit,
        limit_seq: old.limit_seq,
        has_cleanups: old.has_cleanups,
        is_draining: old.is_draining || members.any(Membership::is_ordered),
        admitted: old.admitted,
    };
    add(records, name.to_owned(), &group)
}

/// Deletes the blobs that no task leads to. A repeated request used to leave its own behind.
fn delete_stray_blobs(tasks: &BTreeMap<String, TaskRecord>, blobs: &mut BTreeMap<String, Vec<u8>>) {
    let ids = tasks.values().flat_map(|task| [Some(&task.id), task.input_id.as_ref()]);
    let ids: HashSet<&str> = ids.flatten().map(crate::ids::Id::as_str).collect();
    blobs.retain(|name, _| match split_step_key(name) {
        ["task", id, _] => ids.contains(id),
        _ => true,
    });
}

/// Converts an event's copy of a record, as far as histories read it. Nothing applies a converted event again.
fn upgrade_image(image: Image, side: &Side) -> Result<Option<Image>> {
    let Image { table, key, record } = image;
    let (table, key, record) = match (table, key.strip_prefix("saved/")) {
        (Table::Key, Some(_)) if record.is_empty() => return Ok(None),
        (Table::Key, Some(name)) => {
            let (key, step) = decode_step(name, &decode(&record, &key)?, side.find_key(split_step_key(name)[0]))?;
            (Table::Step, key, step.stored()?)
        }
        (Table::Key, None) if KeyKind::from_key(&key).is_none() => return Ok(None),
        _ if record.is_empty() => (table, key, record),
        (Table::Task, _) => {
            let task = upgrade_task(decode(&record, &key)?, side)?;
            (table, key, task.stored()?)
        }
        _ => {
            let record = upgrade_other(table, &key, record, side)?;
            (table, key, record)
        }
    };
    Ok(Some(Image { table, key, record }))
}
