//! What became of the tasks that a program waited for or depends on.

use agentcoord::task::{OutcomeKind, TaskOutcome};
use pyo3::prelude::*;

use crate::record::{Object, fields, list_of, record};

pub(crate) fn to_records(py: Python<'_>, outcomes: Vec<TaskOutcome>) -> PyResult<Object> {
    list_of(py, outcomes, to_record)
}

pub(crate) fn to_record(py: Python<'_>, outcome: TaskOutcome) -> PyResult<Object> {
    let (json, reason) = match &outcome.kind {
        OutcomeKind::Completed { result } => match outcome.require_whole() {
            Ok(()) => (result.clone(), None),
            Err(error) => (None, Some(error.to_string())),
        },
        OutcomeKind::Failed { reason, .. } => (None, Some(reason.clone())),
        other => (None, Some(other.to_string())),
    };
    let dependency = match &outcome.kind {
        OutcomeKind::Unreachable { dependency } => Some(dependency),
        _ => None,
    };

    let fields = fields!(
        py,
        id = &outcome.id,
        title = &outcome.title,
        status = outcome.kind.word(),
        reason = reason,
        dependency = dependency,
        _json = json,
    );
    record("TaskOutcome", &fields)
}
