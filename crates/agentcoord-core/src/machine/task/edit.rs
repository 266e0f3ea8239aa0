//! Changes to what a task is about.

use super::claimed::changed_reply;
use super::dispatch::make_ready;
use super::group::find_membership;
use super::placement::{enqueue, leave_line};
use super::tagging::set_listed;
use crate::error::Noun;
use crate::error::Policy;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::task::facts::flow::{parse_group_tag, set_group_tag};
use crate::task::{EditTask, TaskChanged, TaskStatus};

pub(in crate::machine) fn edit(txn: &mut Transaction<'_>, request: EditTask) -> TransactionResult<TaskChanged> {
    txn.require_principal()?;
    let (key, mut task) = txn.resolve::<TaskRecord>(Noun::Task, request.id.as_str(), |record| &record.id)?;

    task.title = request.title.unwrap_or(task.title);
    task.priority = request.priority.unwrap_or(task.priority);
    task.tags = request.tags.unwrap_or(task.tags);
    task.issue = request.issue.or(task.issue);
    task.reason = request.task_reason.or(task.reason);
    if request.text.is_some() || request.remove_description {
        replace_description(txn, &mut task, request.text);
    }

    put_edited(txn, key, task)
}

/// Points a task at the description that's stored under `name`, or at none, and deletes its old one.
pub(super) fn replace_description(txn: &mut Transaction<'_>, task: &mut TaskRecord, name: Option<String>) {
    // A transaction deletes blobs after storing the new ones, so an unchanged description must not be deleted.
    if task.has_description == Some(true) && task.text != name {
        txn.delete_blob("task", &task.id, task.description_name());
    }

    task.has_description = name.is_some().then_some(true);
    task.text = name;
}

fn put_edited(txn: &mut Transaction<'_>, key: String, mut task: TaskRecord) -> TransactionResult<TaskChanged> {
    // The stored task still has the tags and the priority that lead to its group and its position in a line.
    let mut stored = txn.get::<TaskRecord>(&key)?.unwrap_or_default();
    let member = find_membership(txn, &stored)?;
    if let Some(member) = &member {
        set_group_tag(&mut task.tags, &member.group);
    } else if let Some(tag) = task
        .tags
        .iter()
        .find(|tag| parse_group_tag(tag).is_some() && !stored.tags.contains(tag))
    {
        return Err(Policy::GroupTag.refuse_value(tag).into());
    }

    if task.tags != stored.tags {
        let seq = member.map_or(stored.seq, |member| member.seq);
        set_listed(txn, &key, &stored.tags, seq, false)?;
        set_listed(txn, &key, &task.tags, seq, true)?;
    }

    let status = if leave_line(txn, &key, &mut stored)? {
        task.set_note(None);
        enqueue(txn, &key, task)?
    } else if task.status == TaskStatus::Pending {
        // With new tags, it may match a waiting claim.
        make_ready(txn, &key, task)?
    } else {
        txn.put(&key, &task)?;
        task.status
    };
    Ok(changed_reply(key, status))
}
