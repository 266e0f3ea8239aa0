//! Starts, lists and removes schedules.

use std::sync::Arc;

use agentcoord::flow::Schedule;
use pyo3::prelude::*;

use crate::call::Call;
use crate::convert::moment;
use crate::error::raise;
use crate::new_task::TaskOptions;
use crate::record::{Object, fields, list_of, record};
use crate::session::Session;

#[pyfunction]
pub(crate) fn start_schedule(
    py: Python<'_>,
    session: &Session,
    name: String,
    cron: String,
    zone: String,
    mut task: TaskOptions,
    skip_if_unfinished: bool,
) -> PyResult<Call> {
    let writer = session.writer(py)?;
    session.resolve(&mut task.touches);
    let task = task.into_new_task().map_err(|error| raise(py, error))?;

    let open = Arc::clone(&writer.open);
    let start = writer.send(0.0, move |client, _| async move {
        let mut builder = client.schedule(name, cron, task).zone(zone);
        if skip_if_unfinished {
            builder = builder.skip_if_unfinished();
        }
        let schedule = builder.await?;

        // Keep the session open until it's closed, even if Python collects the client.
        tokio::spawn(async move { open.sessions.ended().await });
        Ok(schedule)
    });
    Ok(Call::with_conversion(start, schedule_record))
}

#[pyfunction]
pub(crate) fn remove_schedule(py: Python<'_>, session: &Session, name: String) -> PyResult<Call> {
    let writer = session.writer(py)?;
    Ok(writer.call(move |client| async move { Ok(client.unschedule(&name).await?) }))
}

#[pyfunction]
pub(crate) fn list_schedules(py: Python<'_>, session: &Session) -> PyResult<Call> {
    let client = session.client(py)?;
    let read = async move { Ok(client.store().await?.schedules().await?) };
    Ok(Call::with_conversion(read, |py, schedules| {
        list_of(py, schedules, schedule_record)
    }))
}

fn schedule_record(py: Python<'_>, schedule: Schedule) -> PyResult<Object> {
    let fields = fields!(
        py,
        name = schedule.name,
        cron = schedule.cron,
        zone = schedule.zone,
        next_run = moment(schedule.next_run),
        last_run = schedule.last_run.map(moment),
        last_task = schedule.last_task,
    );
    record("Schedule", &fields)
}
