//! Changes to what a task is about.

use super::claimed::changed_reply;
use super::dispatch::make_ready;
use super::placement::{enqueue, leave_line};
use crate::error::Noun;
use crate::error::Policy;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::task::facts::flow::parse_group_tag;
use crate::task::{EditTask, TaskChanged, TaskStatus};

pub(in crate::machine) fn edit(txn: &mut Transaction<'_>, request: EditTask) -> TransactionResult<TaskChanged> {
    txn.require_principal()?;
    let (key, mut task) = txn.resolve::<TaskRecord>(Noun::Task, request.id.as_str(), |record| &record.id)?;

    let is_reserved = |tag: &&String| parse_group_tag(tag).is_some();
    if let Some(tag) = request.tags.iter().flatten().find(is_reserved) {
        return Err(Policy::GroupTag.refuse_value(tag).into());
    }

    task.title = request.title.unwrap_or(task.title);
    task.priority = request.priority.unwrap_or(task.priority);
    task.tags = request.tags.unwrap_or(task.tags);
    task.issue = request.issue.or(task.issue);
    task.fingerprint = request.fingerprint.or(task.fingerprint);
    if let Some(reason) = request.task_reason {
        task.set_reason(reason);
    }
    if request.text.is_some() || request.remove_description {
        replace_description(txn, &mut task, request.text);
    }

    put_edited(txn, key, task)
}

/// Points a task at the description that's stored under `name`, or at none, and deletes its old one.
fn replace_description(txn: &mut Transaction<'_>, task: &mut TaskRecord, name: Option<String>) {
    // A transaction deletes blobs after storing the new ones, so an unchanged description must not be deleted.
    if task.has_description == Some(true) && task.text != name {
        txn.delete_named_blob(task.description_blob());
    }

    task.has_description = name.is_some().then_some(true);
    task.text = name;
}

fn put_edited(txn: &mut Transaction<'_>, key: String, mut task: TaskRecord) -> TransactionResult<TaskChanged> {
    let status = if leave_line(&mut task) {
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
