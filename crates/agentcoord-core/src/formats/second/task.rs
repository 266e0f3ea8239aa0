//! Gathers a task's facts in its record, and its input in one blob.

use std::collections::BTreeMap;

use super::records::{Delay, Ending, Extras, Mailbox, OldTask};
use super::side::Side;
use super::texts;
use crate::error::{Error, Result};
use crate::op::Blob;
use crate::record::TaskRecord;
use crate::task::facts::cleanup::CLEANUP_CAPABILITY;
use crate::task::facts::flow::group_tag;
use crate::task::{Membership, TaskEnding, TaskInput, TaskStatus};

/// Followed the payload of a task that had further arguments.
const ARGUMENTS_GUARD: &str = "\nThis task has further arguments. Upgrade AgentCoord to read them.";

/// Converts what was true of a task when the record was written, which may be an event's copy.
pub(super) fn upgrade_task(old: OldTask, side: &Side) -> Result<TaskRecord> {
    let (wait, reason) = (texts::find_wait(&old), texts::find_reason(&old));
    let mut task = TaskRecord {
        id: old.id,
        title: old.title,
        status: old.status,
        priority: old.priority,
        seq: old.seq,
        tags: old.tags,
        requires: old.requires,
        attempt: old.attempt,
        max_attempts: old.max_attempts,
        crashes: old.crashes,
        created_by: old.created_by,
        created_at: old.created_at,
        session: old.session,
        agent: old.agent,
        name: old.name,
        token: old.token,
        ticket: old.ticket,
        claimed_at: old.claimed_at,
        completed_at: old.completed_at.filter(|_| old.status.is_final()),
        definition: old.definition,
        input_size: old.has_payload.map(|_| 0),
        has_result: old.has_result,
        has_default_attempts: old.has_default_attempts,
        lease: old.lease,
        deadline: old.deadline,
        offer: old.offer,
        search: old.search,
        backoff: old.backoff,
        not_before: old.not_before,
        retry_at: old.retry_at,
        failed_attempts: old.failed_attempts,
        touches: old.touches,
        passed_over: old.passed_over,
        error: old.error,
        note: old.note.filter(|_| wait.is_none()),
        percent: old.percent,
        reason,
        has_description: old.has_description,
        text: old.text,
        issue: old.issue,
        has_dependencies: old.has_dependencies,
        waits_for: old.waits_for,
        lost: old.lost,
        dependents_due: old.dependents_due,
        wait,
        ..TaskRecord::default()
    };

    if let Some(key) = old.key {
        interpret_key(&mut task, key, side)?;
    }
    task.membership = side.read::<Membership>("member", task.id.as_str())?;
    if let Some(member) = &task.membership {
        task.tags.retain(|tag| *tag != group_tag(&member.group));
    }

    // Each claim began without a note, and reporting progress was what started the task.
    if task.status == TaskStatus::InProgress && task.reason.is_none() {
        task.progress = task.note.take();
    }
    // Nobody else could write the note of a task that was blocked without a dependency.
    if task.status == TaskStatus::Blocked && task.waits_for.is_none() {
        match task.note.take().as_deref() {
            Some("waiting for its turn") => task.is_in_line = Some(true),
            Some("paused") => task.paused_by = Some(String::new()),
            other => task.note = other.map(str::to_owned),
        }
    }
    Ok(task)
}

fn interpret_key(task: &mut TaskRecord, key: String, side: &Side) -> Result<()> {
    if let Some((parent, step)) = texts::parse_origin(&key) {
        task.parent = Some(parent.to_owned());
        task.parent_step = Some(step.to_owned());
    } else if let Some(ended) = key.strip_prefix("cleanup-of/")
        && task.requires == [CLEANUP_CAPABILITY]
    {
        let ending = side.read::<Ending>("ending", task.id.as_str())?.unwrap_or_default();
        task.ending = Some(Box::new(TaskEnding {
            task: ended.to_owned(),
            status: ending.status,
            reason: ending.reason,
            group: ending.group,
            renewed_id: None,
        }));
    } else {
        if texts::is_plan_key(&key, &task.id) {
            task.fingerprint = Some(texts::parse_fingerprint(Some(&key), task.text.as_deref()).unwrap_or_default());
        }
        task.is_key_generated = texts::is_generated_key(&key, &task.id, task.issue.is_some()).then_some(true);
        task.key = Some(key);
    }
    Ok(())
}

/// Adds what the side records say about a task's present state.
pub(super) fn attach_side_records(key: &str, task: &mut TaskRecord, side: &Side) -> Result<()> {
    let extras = side.read::<Extras>("extras", task.id.as_str())?.unwrap_or_default();
    task.cleanup = extras.cleanup;
    task.cleanup_attempts = extras.cleanup_attempts;
    task.last_cleanup = extras.last_cleanup;
    task.stopping = extras.stopping;
    task.is_unclaimed = extras.is_unclaimed;
    task.input_id = extras.texts_id;
    task.predecessor = extras.predecessor;
    task.successor = extras.successor;
    task.superseded_by = extras.superseded_by;
    task.trace_context = extras.trace_context;
    task.ready_since = extras.ready_since;

    if let Some(mailbox) = side.read::<Mailbox>("mailbox", task.id.as_str())? {
        task.messages_sent = Some(mailbox.sent);
    }
    let delay = side.read::<Delay>("delay", key)?;
    task.retry_wall = delay.and_then(|delay| (task.retry_at == Some(delay.retry_at)).then_some(delay.ends_at));
    if task.paused_by.is_some() {
        task.paused_by = Some(side.paused_by.get(key).cloned().unwrap_or_default());
    }

    let group = task.ending.as_ref().and_then(|ending| ending.group.as_deref());
    let holds_group = group.is_some_and(|group| side.list_cleanups(group).any(|cleanup| cleanup == key));
    task.holds_group = (holds_group && !task.status.is_final()).then_some(true);
    task.has_history = side.has_history(&task.id).then_some(true);
    task.has_dependencies = side.dependents.contains(key).then_some(true);
    task.has_dependents = (side.dependencies.contains(key) || task.dependents_due.is_some()).then_some(true);
    Ok(())
}

/// Replaces a task's payload and arguments with its input, and the placeholder of a lost result with a field.
pub(super) fn attach_blobs(task: &mut TaskRecord, side: &Side, blobs: &mut BTreeMap<String, Vec<u8>>) -> Result<()> {
    let mut take_text = |field| {
        let name = Blob::name("task", task.input_id.as_ref().unwrap_or(&task.id), field);
        let text = blobs.remove(&name).map(String::from_utf8).transpose();
        text.map_err(|error| Error::corrupt(name, error))
    };
    let (stored_payload, arguments) = (take_text("payload")?, take_text("arguments")?);
    let payload = match stored_payload
        .as_deref()
        .and_then(|text| text.strip_suffix(ARGUMENTS_GUARD))
    {
        Some("") => None,
        Some(json) => Some(json.to_owned()),
        None => stored_payload,
    };

    let extras = side.read::<Extras>("extras", task.id.as_str())?.unwrap_or_default();
    let input = TaskInput {
        payload,
        arguments,
        module: extras.module,
        parameters: extras.parameters,
    };
    let input = input.encode();
    task.input_size = input
        .as_ref()
        .map(|bytes| u32::try_from(bytes.len()).unwrap_or(u32::MAX));
    blobs.extend(input.map(|bytes| (task.input_blob(), bytes)));

    let result = Blob::name("task", &task.id, "result");
    if blobs.get(&result).is_some_and(|json| is_placeholder(json)) {
        blobs.remove(&result);
        task.has_result = None;
        task.is_result_lost = Some(true);
    }
    Ok(())
}

/// A result that was too large was cut to a string of 1 MiB, or up to one escape less, which ended in a marker.
fn is_placeholder(json: &[u8]) -> bool {
    const LENGTH: usize = 1 << 20;
    (LENGTH - 6..=LENGTH).contains(&json.len()) && json.ends_with(b" [truncated]\"")
}
