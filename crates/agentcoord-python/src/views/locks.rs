//! Lists the locks that are held.

use agentcoord::core::lock::{LockMode, LockPath, PathState};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;

use crate::call::Call;
use crate::convert::moment;
use crate::record::{Object, fields, record};
use crate::session::Session;

#[pyfunction]
pub(crate) fn list_locks(py: Python<'_>, session: &Session) -> PyResult<Call> {
    let client = session.client(py)?;
    Ok(Call::with_conversion(
        async move { Ok(client.locks().await?) },
        to_records,
    ))
}

/// Returns one record for each holder of each path.
fn to_records(py: Python<'_>, paths: Vec<(LockPath, PathState)>) -> PyResult<Object> {
    let mut records = Vec::new();

    for (path, state) in paths {
        let waiters: Vec<&str> = state.waiters.iter().map(|waiter| waiter.name.as_str()).collect();
        for lock in &state.holders {
            let fields = fields!(
                py,
                path = path.as_str(),
                holder = &lock.name,
                intent = &lock.intent,
                shared = lock.mode == LockMode::Shared,
                token = lock.token.0,
                since = moment(lock.since),
                until = lock.deadline_at.map(moment),
                waiters = &waiters,
            );
            records.push(record("LockInfo", &fields)?);
        }
    }
    records.into_py_any(py)
}
