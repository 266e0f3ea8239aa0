//! An operation that Python can block on or await.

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

/// How often a blocking call lets Python handle signals, such as Ctrl-C.
const SIGNALS: Duration = Duration::from_millis(50);

/// Converts an operation's outcome while holding the GIL.
type Outcome = Box<dyn FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send>;

type Work = Pin<Box<dyn Future<Output = Outcome> + Send>>;

/// An operation. It doesn't run until `wait` or `start` is called, and it can only run once.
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

    /// Creates a call whose result is converted by `to_python`, while holding the GIL.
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
    /// This is for operations that release something. They run at the end of a `with` block, so nothing would retry
    /// them.
    pub(crate) fn shielded(mut self) -> Self {
        self.is_shielded = true;
        self
    }

    fn take(&self) -> PyResult<Work> {
        let work = lock(&self.work).take().and_then(Owned::into_inner);
        work.ok_or_else(|| PyRuntimeError::new_err("this call has already run, or belongs to another process"))
    }
}

#[pymethods]
impl Call {
    /// Runs the operation and returns its result, letting other Python threads run in the meantime. A signal that
    /// raises an exception, such as Ctrl-C, cancels the operation.
    fn wait(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let runtime = &Process::current(py)?.runtime;
        let mut work = self.take()?;
        loop {
            let step = py.detach(|| runtime.block_on(async { tokio::time::timeout(SIGNALS, &mut work).await }));
            if let Ok(outcome) = step {
                return outcome(py);
            }

            if let Err(interruption) = py.check_signals() {
                // An unshielded operation is dropped, which releases whatever it has acquired.
                if self.is_shielded {
                    runtime.spawn(work);
                }
                return Err(interruption);
            }
        }
    }

    /// Starts the operation in the background. When it finishes, `done(result, exception)` is called from another
    /// thread.
    fn start(&self, py: Python<'_>, done: Py<PyAny>) -> PyResult<()> {
        let process = Process::current(py)?;
        let work = self.take()?;
        let task = process.runtime.spawn(async move {
            let outcome = work.await;
            // Hold this until Python returns, because the process would crash if the interpreter shut down in the
            // meantime.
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

    /// Cancels a started operation, unless it's shielded. Anything it has already acquired is released.
    fn cancel(&self) {
        if let Some(task) = lock(&self.running).take() {
            task.abort();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
