//! An operation that Python can block on or await.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::{Duration, Instant};

use pyo3::IntoPyObjectExt;
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use crate::error::CallError;
use crate::inbox::{FinishedCalls, Inbox};
use crate::interpreter::{to_object, without_collector};
use crate::runtime::{Owned, lock, runtime};

/// How often a thread that can't enter the runtime checks on an operation.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Converts an operation's outcome while holding the GIL.
type Outcome = Box<dyn FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send>;

type Work = Pin<Box<dyn Future<Output = Outcome> + Send>>;

enum State {
    Working(Work),
    Finished(Outcome),
    /// The outcome has been taken, or the work has been dropped.
    Over,
}

/// A future that any thread can poll or drop.
struct Operation {
    state: Mutex<State>,
    has_stopped: AtomicBool,
    stopped: Notify,
}

impl Operation {
    async fn drive(&self) {
        poll_fn(|context| {
            let mut state = lock(&self.state);
            if let State::Working(work) = &mut *state {
                *state = State::Finished(ready!(work.as_mut().poll(context)));
            }
            Poll::Ready(())
        })
        .await;
    }

    /// Returns whether it has stopped in time.
    fn sleep_until_stopped(&self, timeout: Duration) -> bool {
        let started = Instant::now();
        while !self.has_stopped.load(Ordering::Acquire) {
            if started.elapsed() >= timeout {
                return false;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        true
    }

    fn take(&self) -> State {
        std::mem::replace(&mut lock(&self.state), State::Over)
    }
}

/// An operation on the runtime. Dropping this announces that it has stopped, so not even a panic leaves Python waiting.
struct Background {
    operation: Arc<Operation>,
    /// Where to report it, and under which number.
    report: Option<(Arc<FinishedCalls>, u64)>,
}

impl Background {
    async fn run(self) {
        self.operation.drive().await;
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.operation.has_stopped.store(true, Ordering::Release);
        self.operation.stopped.notify_one();

        if let Some((finished, number)) = &self.report {
            finished.add(*number);
        }
    }
}

/// Waits until an inbox without a pipe may have something to take.
#[pyfunction]
pub(crate) fn wait_for_inbox(py: Python<'_>, inbox: &Inbox) -> PyResult<Call> {
    let finished = inbox.share(py)?;
    Ok(Call::new(async move {
        finished.added.notified().await;
        Ok(())
    }))
}

/// An operation that hasn't started yet. Python receives it as a [`CallHandle`].
pub(crate) struct Call {
    work: Work,
    is_shielded: bool,
}

impl Call {
    pub(crate) fn new<T>(work: impl Future<Output = Result<T, CallError>> + Send + 'static) -> Self
    where
        T: for<'py> IntoPyObject<'py> + Send + 'static,
    {
        Self::with_conversion(work, |py, value| value.into_py_any(py))
    }

    /// Creates a call whose result is converted by `to_python`, while holding the GIL.
    pub(crate) fn with_conversion<T: Send + 'static>(
        work: impl Future<Output = Result<T, CallError>> + Send + 'static,
        to_python: fn(Python<'_>, T) -> PyResult<Py<PyAny>>,
    ) -> Self {
        let work = Box::pin(async move {
            let outcome = work.await;
            let convert = move |py: Python<'_>| match outcome {
                Ok(value) => to_python(py, value),
                Err(failure) => Err(failure.raise(py)),
            };
            Box::new(convert) as Outcome
        });
        Self {
            work,
            is_shielded: false,
        }
    }

    /// Lets the operation finish in the background if its caller is interrupted. Its result is then dropped.
    ///
    /// This is for operations that would leave something behind if they stopped halfway, such as a held lock or an open
    /// session.
    pub(crate) fn shielded(mut self) -> Self {
        self.is_shielded = true;
        self
    }
}

impl<'py> IntoPyObject<'py> for Call {
    type Target = CallHandle;
    type Output = Bound<'py, CallHandle>;
    type Error = PyErr;

    fn into_pyobject(self, py: Python<'py>) -> PyResult<Self::Output> {
        let operation = Operation {
            state: Mutex::new(State::Working(self.work)),
            has_stopped: AtomicBool::new(false),
            stopped: Notify::new(),
        };
        let handle = CallHandle {
            operation: Some(Owned::new(Arc::new(operation))),
            task: None,
            is_shielded: self.is_shielded,
        };
        Ok(to_object(py, handle)?.into_bound(py))
    }
}

/// Python's side of a [`Call`]. It starts with `wait` or `start`, and ends with `take` or `cancel`.
#[pyclass(name = "Call", module = "agentcoord._native")]
pub(crate) struct CallHandle {
    operation: Option<Owned<Arc<Operation>>>,
    /// Set once the operation has moved to the runtime.
    task: Option<Owned<AbortHandle>>,
    is_shielded: bool,
}

impl CallHandle {
    fn operation(&self, py: Python<'_>) -> PyResult<&Arc<Operation>> {
        self.operation.as_ref().ok_or_else(no_outcome)?.get(py)
    }

    fn move_to_runtime(&mut self, py: Python<'_>, report: Option<(Arc<FinishedCalls>, u64)>) -> PyResult<()> {
        if self.task.is_none() {
            let operation = Arc::clone(self.operation(py)?);
            let task = runtime()?.spawn(Background { operation, report }.run());
            self.task = Some(Owned::new(task.abort_handle()));
        }
        Ok(())
    }
}

#[pymethods]
impl CallHandle {
    /// Waits for up to `timeout` seconds, and returns whether the operation has finished.
    ///
    /// The first wait runs the operation on this thread, which saves two thread switches. It then moves to the runtime,
    /// because this thread may never come back, and the operation may hold a mutex that others need.
    fn wait(&mut self, py: Python<'_>, timeout: f64) -> PyResult<bool> {
        let operation = self.operation(py)?;
        if operation.has_stopped.load(Ordering::Acquire) {
            return Ok(true);
        }

        let timeout = Duration::try_from_secs_f64(timeout).unwrap_or(Duration::MAX);
        if is_thread_exiting() {
            let operation = Arc::clone(operation);
            self.move_to_runtime(py, None)?;
            return Ok(py.detach(|| operation.sleep_until_stopped(timeout)));
        }

        let is_in_background = self.task.is_some();
        let finish = async || {
            if is_in_background {
                operation.stopped.notified().await;
            } else {
                operation.drive().await;
            }
        };
        let runtime = runtime()?;
        let has_finished = !timeout.is_zero()
            && py.detach(|| runtime.block_on(async { tokio::time::timeout(timeout, finish()).await.is_ok() }));

        if !has_finished {
            self.move_to_runtime(py, None)?;
        }
        Ok(has_finished)
    }

    /// Runs a new operation on this thread until it has to wait, and returns whether it has finished. This keeps the
    /// GIL, so it's only for operations that don't block.
    fn poll(&self, py: Python<'_>) -> PyResult<bool> {
        let _context = runtime()?.enter();
        let drive = pin!(self.operation(py)?.drive());
        Ok(drive.poll(&mut Context::from_waker(Waker::noop())).is_ready())
    }

    /// Moves a new operation to the runtime. `inbox` gets its `number` once it has stopped.
    fn start(&mut self, py: Python<'_>, inbox: &Inbox, number: u64) -> PyResult<()> {
        self.move_to_runtime(py, Some((inbox.share(py)?, number)))
    }

    /// Returns the result of a finished operation, or raises its error.
    fn take(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        match self.operation(py)?.take() {
            State::Finished(outcome) => without_collector(py, || outcome(py)),
            State::Working(_) | State::Over => Err(no_outcome()),
        }
    }

    /// Gives up on the operation, which releases anything that it has acquired.
    ///
    /// An unshielded operation is dropped before this returns, so that the caller's next request can't overtake its
    /// withdrawal and run into it.
    fn cancel(&mut self, py: Python<'_>) -> PyResult<()> {
        if self.is_shielded {
            self.move_to_runtime(py, None)?;
        } else {
            let _context = runtime()?.enter();
            drop(self.operation(py)?.take());
            if let Some(task) = &self.task {
                task.get(py)?.abort();
            }
        }

        // The traceback of the interruption can keep this call alive, and mustn't keep its result alive too.
        self.operation = None;
        Ok(())
    }
}

/// Returns whether this thread has lost the thread-local variables that it needs to enter the runtime. uWSGI runs Python's
/// exit handlers at that point.
fn is_thread_exiting() -> bool {
    Handle::try_current().is_err_and(|error| error.is_thread_local_destroyed())
}

fn no_outcome() -> PyErr {
    PyRuntimeError::new_err("this call has stopped without a result")
}
