//! The ways in which a program can finish an attempt at a task.

use agentcoord::Failure;
use pyo3::prelude::*;
use pyo3::types::PyString;

use crate::convert::seconds;
use crate::error::raise;
use crate::interpreter::{from_list, to_object};

/// Either an optional JSON-encoded result, or a failure.
///
/// Reasons are converted lossily, because an exception's message can contain lone surrogates, from a file name for
/// example.
#[pyclass(frozen, from_py_object, module = "agentcoord._native")]
#[derive(Clone)]
pub(crate) struct Ending(pub(crate) Result<Option<String>, Failure>);

#[pymethods]
impl Ending {
    #[staticmethod]
    fn complete(py: Python<'_>, result: Option<String>) -> PyResult<Py<Self>> {
        to_object(py, Self(Ok(result)))
    }

    #[staticmethod]
    #[pyo3(signature = (reason, retry, location=None))]
    fn fail(
        py: Python<'_>,
        reason: &Bound<'_, PyString>,
        retry: bool,
        location: Option<&Bound<'_, PyString>>,
    ) -> PyResult<Py<Self>> {
        let reason = reason.to_string_lossy();
        let failure = if retry {
            Failure::retry(reason)
        } else {
            Failure::fatal(reason)
        };
        let location = location.map(|location| location.to_string_lossy().into_owned());
        to_object(py, Self(Err(failure.with_location(location))))
    }

    #[staticmethod]
    fn snooze(py: Python<'_>, delay: f64, reason: &Bound<'_, PyString>) -> PyResult<Py<Self>> {
        let delay = seconds("delay", delay).map_err(|error| raise(py, error))?;
        to_object(py, Self(Err(Failure::snooze(delay, reason.to_string_lossy()))))
    }

    /// Returns the same ending, with the IDs of the calls, approvals and subtasks that have led to it.
    fn caused_by(&self, py: Python<'_>, #[pyo3(from_py_with = from_list)] causes: Vec<String>) -> PyResult<Py<Self>> {
        to_object(
            py,
            Self(self.0.clone().map_err(|failure| failure.with_cause_ids(causes))),
        )
    }

    /// Returns the same ending, with the shortest delay before a retry.
    fn retry_after(&self, py: Python<'_>, delay: f64) -> PyResult<Py<Self>> {
        let delay = seconds("delay", delay).map_err(|error| raise(py, error))?;
        to_object(py, Self(self.0.clone().map_err(|failure| failure.retry_after(delay))))
    }

    #[staticmethod]
    fn release(py: Python<'_>) -> PyResult<Py<Self>> {
        to_object(py, Self(Err(Failure::put_back("the program released it"))))
    }
}
