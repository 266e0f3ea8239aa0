//! Records the tags of workers, and what they leave behind.

use crate::agent::{
    ANY_TAG, Heartbeat, LastWorker, PulseRecord, SessionKind, TagRuns, Vacancy, WorkerRecord, Workforce,
};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::task;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{SessionRecord, TaskRecord};
use crate::request::KeyRecord;
use crate::table::{Table, index};
use crate::task::BacklogSamples;
use crate::time::NEVER;

/// Notes that the workspace has had a shell agent, if a new session is one.
pub(super) fn register(txn: &mut Transaction<'_>, session: &SessionRecord) -> TransactionResult<()> {
    if session.kind == SessionKind::Process {
        return Ok(());
    }
    add_to_workforce(txn, |workforce| &mut workforce.has_had_shell_agent)
}

fn add_to_workforce(txn: &mut Transaction<'_>, member: fn(&mut Workforce) -> &mut bool) -> TransactionResult<()> {
    let mut workforce = txn.get_typed::<Workforce>("")?.unwrap_or_default();
    if !std::mem::replace(member(&mut workforce), true) {
        txn.put_typed("", &workforce, NEVER)?;
    }
    Ok(())
}

/// Adds to the tags that a session claims tasks by.
pub(super) fn enlist(
    txn: &mut Transaction<'_>,
    key: &str,
    session: &SessionRecord,
    request: &Heartbeat,
) -> TransactionResult<()> {
    let tags = &request.tags;
    if tags.is_empty() {
        return Ok(());
    }

    let mut worker = txn.get_typed::<WorkerRecord>(key)?.unwrap_or_default();
    for tag in tags {
        if worker.tags.len() < limits::CLAIM_TAGS && !worker.tags.contains(tag) {
            worker.tags.push(tag.clone());
        }
    }
    if request.is_service {
        worker.is_service = true;
        add_to_workforce(txn, |workforce| &mut workforce.has_had_service)?;
    }
    txn.put_typed(key, &worker, NEVER)?;
    close_vacancies(txn, session, tags)
}

/// Records a worker that's closing its session as the last one for each of its tags.
pub(super) fn retire(txn: &mut Transaction<'_>, key: &str, session: &SessionRecord) -> TransactionResult<()> {
    let worker = take_record(txn, key)?;
    let last = LastWorker {
        name: session.name.clone(),
        host: session.host.clone(),
        exited_at: txn.wall,
        is_service: worker.is_service,
    };
    for tag in &worker.tags {
        txn.put_typed(tag, &last, txn.now + limits::LAST_WORKER_TTL)?;
    }
    close_vacancies(txn, session, &worker.tags)
}

/// Counts the ready tasks, unless that was done recently or their number hasn't changed.
pub(super) fn sample_backlog(txn: &mut Transaction<'_>) -> TransactionResult<()> {
    let last = txn.get_typed::<BacklogSamples>("")?.unwrap_or_default();
    let ready = u64::try_from(txn.state.counts.pending).unwrap_or(0);
    if ready == last.ready || last.is_recent(txn.wall) {
        return Ok(());
    }

    let samples = BacklogSamples {
        ready,
        at: Some(txn.wall),
        earlier_ready: last.ready,
        earlier_at: last.at,
    };
    txn.put_typed("", &samples, NEVER)
}

/// Replaces a live session's report of its runs, if the heartbeat has one.
pub(super) fn record_runs(txn: &mut Transaction<'_>, key: &str, runs: Vec<TagRuns>) -> TransactionResult<()> {
    if runs.is_empty() {
        return Ok(());
    }

    let pulse = PulseRecord {
        beat: txn.now,
        progress: txn.now,
        handlers: None,
        worker: None,
        runs: Some(runs),
    };
    txn.put(&TagRuns::pulse_key(key), &pulse)
}

/// Adds an ended session's last report to the records of its tags.
pub(super) fn keep_runs(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let key = TagRuns::pulse_key(key);
    let Some(pulse) = txn.get::<PulseRecord>(&key)? else {
        return Ok(());
    };

    for report in pulse.runs.unwrap_or_default() {
        let mut stored = get_runs(txn, &report.tag)?;
        stored.merge(&report);
        put_runs(txn, stored)?;
    }
    txn.delete::<PulseRecord>(&key)
}

/// Counts a crash, if this worker has started since the last one. Otherwise, they were probably lost together.
fn count_crash(
    txn: &mut Transaction<'_>,
    session: &SessionRecord,
    vacancy: &Vacancy,
    was_running: bool,
) -> TransactionResult<()> {
    if session.evicted == Some(true) {
        return Ok(());
    }

    let mut stored = get_runs(txn, &vacancy.tag)?;
    let is_too_soon = stored
        .crashes
        .last()
        .is_some_and(|at| txn.wall < at + limits::CRASH_GAP);
    if !is_too_soon && session.started_at >= stored.crash_heartbeat {
        stored.crashes.push(txn.wall);
        stored.crashed_worker.clone_from(&vacancy.worker);
        stored.crash_reason.clone_from(&vacancy.reason);
        stored.crash_heartbeat = vacancy.since;
    }

    if was_running && stored.run_crashes.last() != stored.crashes.last() {
        stored.run_crashes.extend(stored.crashes.last());
    }
    put_runs(txn, stored)
}

/// Lists the tags, out of a worker's `tags`, whose tasks it was running.
fn list_running_tags(txn: &mut Transaction<'_>, key: &str, tags: &[String]) -> TransactionResult<Vec<String>> {
    let mut running = Vec::new();
    if tags.is_empty() {
        return Ok(running);
    }

    for entry in txn.scan(&index::owned_in(key, Table::Task), limits::WORK_PER_STEP)? {
        if let Some(record) = txn.get::<TaskRecord>(entry.key())?
            && task::may_be_to_blame(txn, &record)?
        {
            let tag = tags.iter().find(|tag| record.tags.contains(tag));
            running.push(tag.map_or(ANY_TAG, String::as_str).to_owned());
        }
    }
    Ok(running)
}

fn get_runs(txn: &mut Transaction<'_>, tag: &str) -> TransactionResult<TagRuns> {
    let stored = txn.get_typed(&TagRuns::record_name(tag))?;
    Ok(TagRuns {
        tag: tag.to_owned(),
        ..stored.unwrap_or_default()
    })
}

fn put_runs(txn: &mut Transaction<'_>, mut runs: TagRuns) -> TransactionResult<()> {
    runs.trim();
    txn.put_typed(&TagRuns::record_name(&runs.tag), &runs, TagRuns::expiry(txn.now))
}

/// Leaves a vacancy for each tag of a session that has ended without retiring.
pub(super) fn open_vacancies(txn: &mut Transaction<'_>, key: &str, session: &SessionRecord) -> TransactionResult<()> {
    let tags = take_record(txn, key)?.tags;
    let running = list_running_tags(txn, key, &tags)?;
    for tag in tags {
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
        count_crash(txn, session, &vacancy, running.contains(&vacancy.tag))?;
    }
    Ok(())
}

fn take_record(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<WorkerRecord> {
    let worker = txn.get_typed::<WorkerRecord>(key)?;
    txn.delete_if_stored::<KeyRecord>(&KeyKind::Worker.key(key))?;
    Ok(worker.unwrap_or_default())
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
