//! Records the tags of workers, and the vacancies that lost ones leave.

use crate::agent::{ANY_TAG, SessionKind, Vacancy, WorkerRecord};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::SessionRecord;
use crate::request::KeyRecord;
use crate::time::NEVER;

/// Gives a new process its record, which an earlier release's processes don't have. A shell session doesn't belong
/// to any one release.
pub(super) fn mark_process(txn: &mut Transaction<'_>, key: &str, session: &SessionRecord) -> TransactionResult<()> {
    if session.kind == SessionKind::Process {
        txn.put_typed(key, &WorkerRecord::default(), NEVER)?;
    }
    Ok(())
}

/// Adds to the tags that a session claims tasks by.
pub(super) fn enlist(
    txn: &mut Transaction<'_>,
    key: &str,
    session: &SessionRecord,
    tags: &[String],
) -> TransactionResult<()> {
    if tags.is_empty() {
        return Ok(());
    }

    let mut worker = txn.get_typed::<WorkerRecord>(key)?.unwrap_or_default();
    for tag in tags {
        if worker.tags.len() < limits::CLAIM_TAGS && !worker.tags.contains(tag) {
            worker.tags.push(tag.clone());
        }
    }
    txn.put_typed(key, &worker, NEVER)?;
    close_vacancies(txn, session, tags)
}

/// Forgets a worker that's closing its session. Whoever has stopped it knows that its tasks will wait.
pub(super) fn retire(txn: &mut Transaction<'_>, key: &str, session: &SessionRecord) -> TransactionResult<()> {
    let tags = take_tags(txn, key)?;
    close_vacancies(txn, session, &tags)
}

/// Leaves a vacancy for each tag of a session that has ended without retiring.
pub(super) fn open_vacancies(txn: &mut Transaction<'_>, key: &str, session: &SessionRecord) -> TransactionResult<()> {
    for tag in take_tags(txn, key)? {
        let silence = txn.now.saturating_sub(txn.last_heartbeat(key)?);
        let name = format!("{}/{tag}", folder(session));
        let vacancy = Vacancy {
            tag,
            capabilities: session.capabilities.clone().unwrap_or_default(),
            worker: session.name.clone(),
            host: session.host.clone(),
            reason: session.reason.clone().unwrap_or_default(),
            since: txn.wall.saturating_sub(silence),
        };
        txn.put_typed(&name, &vacancy, NEVER)?;
    }
    Ok(())
}

fn take_tags(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<Vec<String>> {
    let worker = txn.get_typed::<WorkerRecord>(key)?;
    txn.delete_if_stored::<KeyRecord>(&KeyKind::Worker.key(key))?;
    Ok(worker.unwrap_or_default().tags)
}

fn close_vacancies(txn: &mut Transaction<'_>, session: &SessionRecord, tags: &[String]) -> TransactionResult<()> {
    let folder = folder(session);
    for tag in tags {
        if tag == ANY_TAG {
            for entry in txn.scan(&KeyKind::Vacancy.entries_under(&folder), limits::WORK_PER_STEP)? {
                txn.delete::<KeyRecord>(entry.key())?;
            }
        } else {
            txn.delete_if_stored::<KeyRecord>(&KeyKind::Vacancy.key(format_args!("{folder}/{tag}")))?;
        }
    }
    Ok(())
}

fn folder(session: &SessionRecord) -> String {
    let capabilities = session.capabilities.as_deref().unwrap_or_default();
    format!("{}/{}", Vacancy::FOLDER, capabilities.join(","))
}
