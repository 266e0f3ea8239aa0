//! Builds the frozen dataclasses of `python/agentcoord/records.py`.

use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::PyDict;

use crate::interpreter::instantiate;

/// A value that has been converted for Python.
pub(crate) type Object = Py<PyAny>;

/// Builds a dict: `fields!(py, id = key, title = title)`.
macro_rules! fields {
    ($py:expr, $($name:ident = $value:expr),+ $(,)?) => {{
        let fields = pyo3::types::PyDict::new($py);
        $(fields.set_item(pyo3::types::PyString::intern($py, stringify!($name)), $value)?;)+
        fields
    }};
}
pub(crate) use fields;

/// Creates an instance of the dataclass called `class`.
pub(crate) fn record(class: &str, fields: &Bound<'_, PyDict>) -> PyResult<Object> {
    Ok(instantiate(class, fields)?.unbind())
}

/// Converts each item, and returns them as a list.
pub(crate) fn list_of<T>(
    py: Python<'_>,
    items: impl IntoIterator<Item = T>,
    convert: fn(Python<'_>, T) -> PyResult<Object>,
) -> PyResult<Object> {
    let objects: PyResult<Vec<Object>> = items.into_iter().map(|item| convert(py, item)).collect();
    objects?.into_py_any(py)
}
