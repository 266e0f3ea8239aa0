//! The ways in which a program can end its attempt at a task.

use agentcoord::Failure;
use pyo3::prelude::*;
use pyo3::types::PyString;

use crate::convert::seconds;
use crate::error::raise;

/// A result as JSON text, if there is one, or a failure.
///
/// Reasons are converted lossily, because the text of an exception can contain lone surrogates, as file names do.
#[pyclass(frozen, from_py_object, module = "agentcoord._native")]
#[derive(Clone)]
pub(crate) struct Ending(pub(crate) Result<Option<String>, Failure>);

#[pymethods]
impl Ending {
    #[staticmethod]
    fn complete(result: Option<String>) -> Self {
        Self(Ok(result))
    }

    #[staticmethod]
    fn fail(reason: &Bound<'_, PyString>, retry: bool) -> Self {
        let reason = reason.to_string_lossy();
        let failure = if retry {
            Failure::retry(reason)
        } else {
            Failure::fatal(reason)
        };
        Self(Err(failure))
    }

    #[staticmethod]
    fn snooze(py: Python<'_>, delay: f64, reason: &Bound<'_, PyString>) -> PyResult<Self> {
        let delay = seconds("delay", delay).map_err(|error| raise(py, error))?;
        Ok(Self(Err(Failure::snooze(delay, reason.to_string_lossy()))))
    }

    #[staticmethod]
    pub(crate) fn release() -> Self {
        Self(Err(Failure::put_back("the program released it")))
    }
}
