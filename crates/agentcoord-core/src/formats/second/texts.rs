//! Recovers the facts that the second format stored in a task's key, note, error and title.

use super::OldTask;
use crate::ids::{Id, SHORT_ID};
use crate::task::facts::import::{Fingerprint, SUSPENDED_MARK};
use crate::task::facts::{dropped, landing, run};
use crate::task::{TaskReason, TaskStatus, Wait, WaitCause};

/// The length of each half of a fingerprint's hashes, in hex digits.
const HASH_DIGITS: usize = 16;

/// Reads the task and the step from the key of a subtask or an approval.
pub(super) fn parse_origin(key: &str) -> Option<(&str, &str)> {
    key.strip_prefix("saved-step/")?.split_once('/')
}

fn is_hex(text: &str, lengths: std::ops::RangeInclusive<usize>) -> bool {
    lengths.contains(&text.len()) && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// Splits a key that starts like an import's, without the number of a replacement.
fn split_import_key(key: &str) -> Option<Vec<&str>> {
    let segments = key.strip_prefix("import/")?.split('/');
    Some(segments.skip_while(|segment| segment.starts_with("retry-")).collect())
}

/// Returns whether an import has made up a task's key. A user's may start the same way, as in `import/2026-01`.
pub(super) fn is_generated_key(key: &str, id: &Id, has_issue: bool) -> bool {
    match split_import_key(key).as_deref() {
        // A plan's item, or a checkpoint.
        Some([first, ..]) if *first == id.as_str() => true,
        Some(["issue", _]) => has_issue,
        // A line's hash and its number.
        Some([hash, line]) => is_hex(hash, 32..=32) && line.parse::<u64>().is_ok(),
        _ => false,
    }
}

/// Returns whether a key is the one that an import gave to the task of a plan's item.
pub(super) fn is_plan_key(key: &str, id: &Id) -> bool {
    matches!(split_import_key(key).as_deref(), Some([first, _, ..]) if *first == id.as_str())
}

/// Reads a fingerprint from the name of a description that an import has updated, `plan-HASHES-FIELDS`, or else from the
/// key, `import/ID/FIELDS/HASHES`. `FIELDS` is `p<priority>t<tags hash>`, and may be missing.
pub(super) fn parse_fingerprint(key: Option<&str>, text: Option<&str>) -> Option<Box<Fingerprint>> {
    let from_update = text.and_then(|name| name.strip_prefix("plan-"));
    let from_update = from_update.map(|hashes| hashes.split_once('-').unwrap_or((hashes, "")));
    // In a key without fields, the ID comes before the hashes. That never starts with `p`.
    let from_creation = key.and_then(|key| {
        let mut segments = key.rsplit('/');
        Some((segments.next()?, segments.next()?))
    });

    let (hashes, fields) = from_update.or(from_creation)?;
    let (context_hash, text_hash) = hashes.split_at_checked(HASH_DIGITS)?;
    let fields = fields.strip_prefix('p').and_then(|fields| fields.split_once('t'));
    let (priority, tags_hash) = fields.unwrap_or_default();
    Some(Box::new(Fingerprint {
        context_hash: context_hash.to_owned(),
        text_hash: text_hash.to_owned(),
        tags_hash: tags_hash.to_owned(),
        priority: priority.parse().ok(),
    }))
}

/// Returns the wait at which a task has stopped.
pub(super) fn find_wait(task: &OldTask) -> Option<Wait> {
    if task.status != TaskStatus::Scheduled {
        return None;
    }
    let Some(reason) = &task.reason else {
        return parse_wait_note(task.note.as_deref()?);
    };

    // A step's name comes last, since it may contain slashes.
    let (word, rest) = reason.split_once('/')?;
    let (detail, step) = rest.split_once('/')?;
    let cause = match word {
        "approval" => WaitCause::Approval(detail.to_owned()),
        "subtasks" => WaitCause::Subtasks(detail.parse().ok()?),
        "sleep" => WaitCause::Sleep,
        "receive" => WaitCause::Message,
        _ => return None,
    };
    Some(Wait::new(step, cause))
}

fn parse_wait_note(note: &str) -> Option<Wait> {
    let (what, step) = note.strip_suffix(')')?.split_once(" (step: ")?;
    let cause = match what.split(' ').collect::<Vec<_>>()[..] {
        ["waiting", "for", "approval", key] => WaitCause::Approval(key.to_owned()),
        ["waiting", "for", count, "subtask" | "subtasks"] => WaitCause::Subtasks(count.parse().ok()?),
        ["waiting", "for", "a", "message"] => WaitCause::Message,
        ["sleeping"] => WaitCause::Sleep,
        _ => return None,
    };
    Some(Wait::new(step, cause))
}

pub(super) fn find_reason(task: &OldTask) -> Option<TaskReason> {
    match task.reason.as_deref() {
        None => recover_reason(task),
        Some("landing") => Some(TaskReason::Landing),
        Some("awaiting_answer") => Some(TaskReason::AwaitingAnswer),
        Some("awaiting_tasks") => Some(TaskReason::AwaitingTasks),
        Some("withheld") => Some(TaskReason::Withheld),
        Some("suspended") => Some(TaskReason::Suspended),
        Some("dropped") => Some(TaskReason::Dropped),
        Some(other) => Some(TaskReason::StandsInFor(
            other.strip_prefix("stands_in_for/")?.to_owned(),
        )),
    }
}

/// Releases up to 6d425f0a didn't store the reason. Users write to the same fields, so a text only counts if it has
/// exactly our form, in the status that it's for.
fn recover_reason(task: &OldTask) -> Option<TaskReason> {
    let note = task.note.as_deref().unwrap_or_default();
    let error = task.error.as_deref().unwrap_or_default();

    match task.status {
        TaskStatus::Scheduled if note == run::WAITING_FOR_ANSWER => Some(TaskReason::AwaitingAnswer),
        TaskStatus::Scheduled if note == run::WAITING_FOR_TASKS => Some(TaskReason::AwaitingTasks),
        TaskStatus::Claimed | TaskStatus::InProgress if is_landing_note(note) => Some(TaskReason::Landing),
        TaskStatus::Cancelled if error.ends_with(SUSPENDED_MARK) => Some(TaskReason::Suspended),
        TaskStatus::Cancelled => parse_stand_in(error).map(TaskReason::StandsInFor),
        TaskStatus::Completed if is_dropped(task) => Some(TaskReason::Dropped),
        _ => None,
    }
}

fn is_landing_note(note: &str) -> bool {
    // Branch names have no spaces, unlike a progress note that quotes this one.
    note.split_once(" is in the merge queue for ")
        .is_some_and(|(branch, target)| !branch.contains(' ') && !target.contains(' '))
}

fn parse_stand_in(error: &str) -> Option<String> {
    let (_, key) = error.strip_suffix(" was dropped")?.rsplit_once("the work of ")?;
    is_hex(key, SHORT_ID..=32).then(|| key.to_owned())
}

/// A task that still has its target is still in the run, whatever the plan calls it.
fn is_dropped(task: &OldTask) -> bool {
    task.title.starts_with(dropped::TITLE_PREFIX)
        && task.tags.iter().any(|tag| run::is_mark_tag(tag))
        && !task.tags.iter().any(|tag| landing::is_target_tag(tag))
}
