//! Records the tags of workers, and the vacancies that lost ones leave.

use crate::agent::{ANY_TAG, SessionKind, Vacancy, WorkerRecord};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::step::{Step, StepResult};
use crate::record::SessionRecord;
use crate::request::KeyRecord;
use crate::time::NEVER;

/// Gives a new process its record, which an earlier release's processes don't have. A shell session doesn't belong
/// to any one release.
pub(super) fn mark_process(step: &mut Step<'_>, key: &str, session: &SessionRecord) -> StepResult<()> {
    if session.kind == SessionKind::Process {
        step.put_typed(key, &WorkerRecord::default(), NEVER)?;
    }
    Ok(())
}

/// Adds to the tags that a session claims tasks by.
pub(super) fn enlist(step: &mut Step<'_>, key: &str, session: &SessionRecord, tags: &[String]) -> StepResult<()> {
    if tags.is_empty() {
        return Ok(());
    }

    let mut worker = step.get_typed::<WorkerRecord>(key)?.unwrap_or_default();
    for tag in tags {
        if worker.tags.len() < limits::WORK_PER_STEP && !worker.tags.contains(tag) {
            worker.tags.push(tag.clone());
        }
    }
    step.put_typed(key, &worker, NEVER)?;
    close_vacancies(step, session, tags)
}

/// Forgets a worker that's closing its session. Whoever has stopped it knows that its tasks will wait.
pub(super) fn retire(step: &mut Step<'_>, key: &str, session: &SessionRecord) -> StepResult<()> {
    let tags = take_tags(step, key)?;
    close_vacancies(step, session, &tags)
}

/// Leaves a vacancy for each tag of a session that has ended without retiring.
pub(super) fn open_vacancies(step: &mut Step<'_>, key: &str, session: &SessionRecord) -> StepResult<()> {
    for tag in take_tags(step, key)? {
        let silence = step.now.saturating_sub(step.last_heartbeat(key)?);
        let name = format!("{}/{tag}", folder(session));
        let vacancy = Vacancy {
            tag,
            capabilities: session.capabilities.clone().unwrap_or_default(),
            worker: session.name.clone(),
            host: session.host.clone(),
            reason: session.reason.clone().unwrap_or_default(),
            since: step.wall.saturating_sub(silence),
        };
        step.put_typed(&name, &vacancy, NEVER)?;
    }
    Ok(())
}

fn take_tags(step: &mut Step<'_>, key: &str) -> StepResult<Vec<String>> {
    let worker = step.get_typed::<WorkerRecord>(key)?;
    step.delete_if_stored::<KeyRecord>(&KeyKind::Worker.key(key))?;
    Ok(worker.unwrap_or_default().tags)
}

fn close_vacancies(step: &mut Step<'_>, session: &SessionRecord, tags: &[String]) -> StepResult<()> {
    let folder = folder(session);
    for tag in tags {
        if tag == ANY_TAG {
            for entry in step.scan(&KeyKind::Vacancy.entries_under(&folder), limits::WORK_PER_STEP)? {
                step.delete::<KeyRecord>(entry.key())?;
            }
        } else {
            step.delete_if_stored::<KeyRecord>(&KeyKind::Vacancy.key(format_args!("{folder}/{tag}")))?;
        }
    }
    Ok(())
}

fn folder(session: &SessionRecord) -> String {
    let capabilities = session.capabilities.as_deref().unwrap_or_default();
    format!("{}/{}", Vacancy::FOLDER, capabilities.join(","))
}
