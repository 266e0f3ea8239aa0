//! An operation that Python waits for or awaits.

use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pyo3::IntoPyObjectExt;
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use tokio::task::AbortHandle;

use crate::error::Failure;
use crate::log;
use crate::runtime::{Owned, Process};

/// Period in which a waiting call lets Python handle signals, such as Ctrl-C.
const SIGNALS: Duration = Duration::from_millis(50);

/// Converts the outcome of an operation, with Python's lock held.
type Outcome = Box<dyn FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send>;

type Work = Pin<Box<dyn Future<Output = Outcome> + Send>>;

/// An operation. It begins when it is waited for or started, and can run once.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Call {
    work: Mutex<Option<Owned<Work>>>,
    running: Mutex<Option<AbortHandle>>,
    is_shielded: bool,
}

impl Call {
    pub(crate) fn new<T>(work: impl Future<Output = Result<T, Failure>> + Send + 'static) -> Self
    where
        T: for<'py> IntoPyObject<'py> + Send + 'static,
    {
        Self::with_conversion(work, |py, value| value.into_py_any(py))
    }

    /// Creates a call whose result `to_python` converts, with Python's lock held.
    pub(crate) fn with_conversion<T: Send + 'static>(
        work: impl Future<Output = Result<T, Failure>> + Send + 'static,
        to_python: fn(Python<'_>, T) -> PyResult<Py<PyAny>>,
    ) -> Self {
        let work: Work = Box::pin(async move {
            let outcome = work.await;
            let convert = move |py: Python<'_>| {
                log::deliver(py)?;
                match outcome {
                    Ok(value) => to_python(py, value),
                    Err(failure) => Err(failure.raise(py)),
                }
            };
            Box::new(convert) as Outcome
        });
        Self {
            work: Mutex::new(Some(Owned::new(work))),
            running: Mutex::default(),
            is_shielded: false,
        }
    }

    /// Lets the operation finish in the background if its caller is interrupted.
    ///
    /// This is for operations that give something back. They run at the end of a `with` block, so nothing would
    /// repeat them.
    pub(crate) fn shielded(mut self) -> Self {
        self.is_shielded = true;
        self
    }

    fn take(&self) -> PyResult<Work> {
        let work = lock(&self.work).take().and_then(Owned::into_inner);
        work.ok_or_else(|| PyRuntimeError::new_err("this call has run already, or belongs to another process"))
    }
}

#[pymethods]
impl Call {
    /// Runs the operation and returns its result. Other threads of Python run meanwhile. A signal that raises an
    /// exception, such as Ctrl-C, ends the operation.
    fn wait(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let runtime = &Process::current(py)?.runtime;
        let mut work = self.take()?;
        loop {
            let step = py.detach(|| runtime.block_on(async { tokio::time::timeout(SIGNALS, &mut work).await }));
            if let Ok(outcome) = step {
                return outcome(py);
            }

            if let Err(interruption) = py.check_signals() {
                // Any other operation is dropped, which gives back what it has acquired.
                if self.is_shielded {
                    runtime.spawn(work);
                }
                return Err(interruption);
            }
        }
    }

    /// Starts the operation in the background, and calls `done(result, exception)` from another thread at its end.
    fn start(&self, py: Python<'_>, done: Py<PyAny>) -> PyResult<()> {
        let process = Process::current(py)?;
        let work = self.take()?;
        let task = process.runtime.spawn(async move {
            let outcome = work.await;
            // Held until Python has returned: an interpreter that ends meanwhile would crash the process.
            let ends = process.ends.read().unwrap_or_else(PoisonError::into_inner);
            if *ends {
                return;
            }
            Python::attach(|py| {
                let (result, error) = match outcome(py) {
                    Ok(result) => (result, py.None()),
                    Err(error) => (py.None(), error.into_value(py).into_any()),
                };
                if let Err(error) = done.call1(py, (result, error)) {
                    error.write_unraisable(py, Some(done.bind(py)));
                }
                drop(done);
            });
        });
        if !self.is_shielded {
            *lock(&self.running) = Some(task.abort_handle());
        }
        Ok(())
    }

    /// Ends an operation that was started, unless it's shielded. What it had already acquired is released.
    fn cancel(&self) {
        if let Some(task) = lock(&self.running).take() {
            task.abort();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
