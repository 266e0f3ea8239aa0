//! Exchanges values with the interpreter without running any Python code.
//!
//! Before version 3.14, Python stops a daemon thread at exit by unwinding its stack, which crashes the process if there
//! are Rust frames on it. Any line of Python code can be that point, so **this crate never runs Python code**:
//!
//! - Its own threads never take the GIL, and it takes no callbacks. Python asks for results and warnings.
//! - Its arguments are plain strings, numbers and lists, which `python/agentcoord/_bridge/parse.py` has converted.
//! - It creates instances the way `pickle` does, without calling `__init__`.
//! - It creates containers only while the garbage collector is paused. Up to Python 3.11, creating one can start a
//!   collection, which calls `__del__` methods. That rules out PyO3's own conversions of a `Vec` or a time.
//! - Its classes take no weak references, whose callbacks would run while it drops an instance.
//!
//! Waiting without the GIL is safe, because PyO3 parks a thread that comes back too late.

use std::sync::OnceLock;
use std::time::UNIX_EPOCH;

use pyo3::PyClass;
use pyo3::conversion::FromPyObjectOwned;
use pyo3::exceptions::PyImportError;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList};

static IMPORTED: OnceLock<Imported> = OnceLock::new();

struct Imported {
    /// The package's records, exceptions and context variables, by name.
    names: Py<PyDict>,
    // Every call uses these functions of `gc`, so they aren't looked up by name.
    is_collecting: Py<PyAny>,
    pause_collector: Py<PyAny>,
    resume_collector: Py<PyAny>,
}

impl Imported {
    fn get() -> PyResult<&'static Self> {
        IMPORTED
            .get()
            .ok_or_else(|| PyImportError::new_err("agentcoord._native hasn't been initialized"))
    }
}

/// Imports everything up front, because an import can run Python code.
pub(crate) fn import(py: Python<'_>) -> PyResult<()> {
    let names = PyDict::new(py);
    for module in [
        "agentcoord._bridge.current_task",
        "agentcoord.errors",
        "agentcoord.records",
    ] {
        names.update(py.import(module)?.dict().as_mapping())?;
    }

    let gc = py.import("gc")?;
    let imported = Imported {
        names: names.unbind(),
        is_collecting: gc.getattr("isenabled")?.unbind(),
        pause_collector: gc.getattr("disable")?.unbind(),
        resume_collector: gc.getattr("enable")?.unbind(),
    };
    IMPORTED.get_or_init(|| imported);

    // PyO3 imports `datetime` when it converts its first time.
    UNIX_EPOCH.into_pyobject(py).map(drop)
}

fn imported<'py>(py: Python<'py>, name: &str) -> PyResult<Bound<'py, PyAny>> {
    Imported::get()?.names.bind(py).as_any().get_item(name)
}

/// Runs `convert` with the garbage collector paused. No other thread can tell, because this one keeps the GIL.
pub(crate) fn without_collector<T>(py: Python<'_>, convert: impl FnOnce() -> PyResult<T>) -> PyResult<T> {
    let gc = Imported::get()?;
    if !gc.is_collecting.call0(py)?.is_truthy(py)? {
        return convert();
    }

    gc.pause_collector.call0(py)?;
    let converted = convert();
    gc.resume_collector.call0(py)?;
    converted
}

/// Returns the value of one of the package's context variables. `ContextVar` is written in C.
pub(crate) fn read_context_variable<'py>(py: Python<'py>, name: &str) -> PyResult<Bound<'py, PyAny>> {
    without_collector(py, || imported(py, name)?.call_method0("get"))
}

/// Creates one of the package's records or exceptions, with `fields` as its attributes.
pub(crate) fn instantiate<'py>(class: &str, fields: &Bound<'py, PyDict>) -> PyResult<Bound<'py, PyAny>> {
    let class = imported(fields.py(), class)?;
    let instance = class.call_method1("__new__", (&class,))?;
    let attributes = instance.getattr("__dict__")?.cast_into::<PyDict>()?;
    attributes.update(fields.as_mapping())?;
    Ok(instance)
}

/// Creates an instance of one of this crate's classes, all of which count as containers.
pub(crate) fn to_object<T: PyClass>(py: Python<'_>, value: impl Into<PyClassInitializer<T>>) -> PyResult<Py<T>> {
    without_collector(py, || Py::new(py, value))
}

/// Reads a list argument. PyO3's own conversion would create an iterator, which counts as a container.
pub(crate) fn from_list<'py, T: FromPyObjectOwned<'py>>(list: &Bound<'py, PyAny>) -> PyResult<Vec<T>> {
    let items = list.cast::<PyList>()?.iter();
    items.map(|item| item.extract().map_err(Into::into)).collect()
}

/// Returns a list attribute.
pub(crate) fn to_list<'py>(py: Python<'py>, items: &[String]) -> PyResult<Bound<'py, PyList>> {
    without_collector(py, || PyList::new(py, items))
}
