//! Checks that no wait is left without anything to end it, and that no chat's unread messages go unnoticed.

use std::collections::BTreeMap;

use agentcoord_core::approval::ApprovalStatus;
use agentcoord_core::op::decode;
use agentcoord_core::record::{ApprovalRecord, LetterRecord, StepRecord, TaskRecord, WaitRecord};
use agentcoord_core::table::{Record, Table};
use agentcoord_core::workflow::split_step_key;

type Records = BTreeMap<(Table, String), Vec<u8>>;

fn decode_all<R: Record>(records: &Records) -> BTreeMap<&str, R> {
    let stored = records.iter().filter(|((table, _), _)| *table == R::TABLE);
    stored
        .map(|((_, key), bytes)| (key.as_str(), decode(bytes, key).expect("the oracle has written it")))
        .collect()
}

pub(super) fn check_waits(records: &Records) -> Result<(), String> {
    let approvals = decode_all::<ApprovalRecord>(records);
    let mut waits = decode_all::<WaitRecord>(records);

    for (key, step) in decode_all::<StepRecord>(records) {
        let [_, kind @ ("approval" | "subtasks"), name] = split_step_key(key) else {
            continue;
        };
        if !step.blob.is_empty() || step.withdrawn_after.is_some() {
            continue;
        }

        let Some(wait) = waits.remove(format!("{}/{kind}/{name}", step.task).as_str()) else {
            return Err(format!("nothing follows the targets of {key}"));
        };
        let is_watched = if kind == "approval" {
            let mut requests = step.targets().filter_map(|target| approvals.get(target));
            requests.any(|request| request.status == ApprovalStatus::Pending)
        } else {
            wait.check_at.is_some()
        };
        if wait.ended.is_none() && !is_watched {
            return Err(format!("nothing is going to end {key}"));
        }
    }

    match waits.first_key_value() {
        Some((key, _)) => Err(format!("no open step accounts for wait/{key}")),
        None => Ok(()),
    }
}

pub(super) fn check_unread_messages(records: &Records) -> Result<(), String> {
    let mut unread_topics = BTreeMap::<&str, Vec<String>>::new();
    for (key, letter) in decode_all::<LetterRecord>(records) {
        if letter.is_read.is_none() {
            let topics = unread_topics.entry(split_step_key(key)[0]).or_default();
            topics.push(letter.topic.unwrap_or_default());
        }
    }

    for (key, task) in decode_all::<TaskRecord>(records) {
        let topics = unread_topics.remove(task.id.as_str()).unwrap_or_default();
        if task.wait_topics.iter().flatten().any(|topic| topics.contains(topic)) {
            return Err(format!("task {key} is waiting for a message that it has been sent"));
        }

        let has_left_them = task.is_chat.is_some() && task.status.is_final();
        let expected = if has_left_them { topics.len() } else { 0 };
        if task.unread.unwrap_or(0) as usize != expected {
            return Err(format!(
                "task {key} lists {:?} unread messages, not {expected}",
                task.unread
            ));
        }
    }
    Ok(())
}
