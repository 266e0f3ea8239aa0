//! Redacts the texts of an exception.

use agentcoord::core::redact;
use agentcoord::internal::find_credentials;
use pyo3::prelude::*;
use pyo3::types::PyString;

use crate::interpreter::{from_list, to_object};

/// The credentials in the environment, and in an exception.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Credentials(redact::Credentials);

#[pymethods]
impl Credentials {
    /// Takes the names and values of an exception's fields, headers and parameters.
    #[staticmethod]
    fn find(
        py: Python<'_>,
        #[pyo3(from_py_with = from_list)] names: Vec<String>,
        #[pyo3(from_py_with = from_list)] values: Vec<String>,
    ) -> PyResult<Py<Self>> {
        let mut credentials = find_credentials();
        for (name, value) in names.into_iter().zip(values) {
            credentials.add(&name, &value);
        }
        to_object(py, Self(credentials))
    }

    #[staticmethod]
    fn is_name(name: &Bound<'_, PyString>) -> bool {
        redact::names_credential(&name.to_string_lossy())
    }

    /// A text without credentials is returned as it is, so that it keeps any lone surrogates.
    fn redact<'py>(&self, text: Bound<'py, PyString>) -> Bound<'py, PyString> {
        let lossy = text.to_string_lossy().into_owned();
        let redacted = self.0.redact(&lossy);

        if *redacted == *lossy {
            text
        } else {
            PyString::new(text.py(), &redacted)
        }
    }
}
