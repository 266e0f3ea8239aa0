//! A claimed task.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use agentcoord::{CoordinationClient, Error, Noun};
use pyo3::exceptions::PyAttributeError;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList, PyString};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;

use crate::call::Call;
use crate::closing::{Endings, OpenSession};
use crate::convert::{in_range, seconds};
use crate::ending::Ending;
use crate::error::CallError;
use crate::holds::{Hold, Holder, Holds};
use crate::interpreter::{from_list, to_list, without_collector};
use crate::outcome;
use crate::runtime::{Owned, lock};

/// How long to wait before watching a claim. Watching costs a read, which a task that finishes sooner can skip.
const WATCH_DELAY: Duration = Duration::from_millis(20);

/// A claim, and what this process knows about how it ended.
pub(crate) struct Claim {
    task: Arc<agentcoord::Task>,
    /// Whether the program has finished the task.
    has_ended: AtomicBool,
    /// Locked while a request to finish the task is in flight, because the notification that the claim is over can
    /// arrive before the reply.
    in_flight: Mutex<()>,
    is_lost: watch::Sender<bool>,
    /// Whether the handler has been cancelled, or has returned.
    is_handler_stopped: watch::Sender<bool>,
    endings: Endings,
    holds: Holds,
    /// Set while the program is working on the task.
    hold: std::sync::Mutex<Option<Hold>>,
    /// How many handlers and `with` blocks are running for the task.
    blocks: AtomicUsize,
}

impl Claim {
    pub(crate) fn new(task: Arc<agentcoord::Task>, open: &OpenSession) -> Arc<Self> {
        Arc::new(Self {
            task,
            has_ended: AtomicBool::new(false),
            in_flight: Mutex::default(),
            is_lost: watch::Sender::new(false),
            is_handler_stopped: watch::Sender::new(false),
            endings: open.endings.clone(),
            holds: open.holds.clone(),
            hold: std::sync::Mutex::default(),
            blocks: AtomicUsize::new(0),
        })
    }

    fn take_hold(&self, holder: Holder) {
        let description = format!("the claim on task {}", self.task.short_id());
        *lock(&self.hold) = Some(self.holds.add(self.task.client(), holder, description));
    }

    /// Records that the program has stopped working on the task, unless it's still inside a block for it.
    fn let_go(&self) {
        if self.blocks.load(Ordering::Relaxed) > 0 {
            return;
        }

        self.is_handler_stopped.send_replace(true);
        let mut hold = lock(&self.hold);
        if hold.take().is_some() && self.task.client().is_lost() {
            self.mark_lost();
        }
    }

    /// Returns the fencing token, which no other claim has.
    pub(crate) fn token(&self) -> u64 {
        self.task.token().0
    }

    pub(crate) fn interrupt(&self) {
        self.task.interrupt();
        self.is_handler_stopped.send_replace(true);
    }

    /// Waits until the handler has been cancelled, or has returned.
    pub(crate) async fn handler_stopped(&self) {
        // This can only fail if the sender is dropped, and `self` owns it.
        drop(
            self.is_handler_stopped
                .subscribe()
                .wait_for(|is_stopped| *is_stopped)
                .await,
        );
    }

    pub(crate) fn mark_lost(&self) {
        self.is_lost.send_replace(true);
    }

    pub(crate) fn client(&self) -> &CoordinationClient {
        self.task.client()
    }

    /// Waits until the claim is marked as lost, and returns the error that says so.
    pub(crate) async fn lost(&self) -> Error {
        // This can only fail if the sender is dropped, and `self` owns it.
        drop(self.is_lost.subscribe().wait_for(|is_lost| *is_lost).await);
        self.loss_error()
    }

    fn loss_error(&self) -> Error {
        if self.client().is_lost() {
            return self.client().stale_session_error();
        }
        Error::Stale {
            noun: Noun::Task,
            id: self.task.short_id().to_owned(),
            owner: None,
            current: None,
        }
    }

    fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    async fn end(&self, ending: Ending) -> agentcoord::Result<()> {
        let _in_flight = self.in_flight.lock().await;

        let outcome = match ending.0 {
            Ok(result) => self.task.complete_raw(result).await,
            Err(reason) => self.task.fail(reason).await.map(drop),
        };

        match &outcome {
            Ok(()) => {
                self.has_ended.store(true, Ordering::Relaxed);
                lock(&self.hold).take();
            }
            // The program still has the task, and is expected to try again.
            Err(Error::Invalid { .. }) => {}
            Err(_) => self.let_go(),
        }
        outcome
    }

    async fn watch(self: Arc<Self>) {
        tokio::time::sleep(WATCH_DELAY).await;
        if self.has_ended() {
            return;
        }

        self.task.lost().await;
        let _in_flight = self.in_flight.lock().await;
        if !self.has_ended() {
            self.mark_lost();
        }
    }
}

/// A claim on its way to the program. It's released if it never arrives, which happens if the call is interrupted just
/// as it succeeds.
struct Delivery {
    claim: Arc<Claim>,
    runtime: Handle,
    has_arrived: AtomicBool,
}

impl Drop for Delivery {
    fn drop(&mut self) {
        if *self.has_arrived.get_mut() {
            return;
        }

        let task = Arc::clone(&self.claim.task);
        self.runtime.spawn(self.claim.endings.track(async move {
            match task.release().await {
                Ok(()) | Err(Error::Stale { .. }) => {}
                Err(error) => tracing::warn!(task = task.short_id(), %error, "could not release an interrupted claim"),
            }
        }));
    }
}

/// A claimed task. Once it's accepted, it stays claimed until it's finished, or its lease or session expires.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Task {
    claim: Owned<Arc<Claim>>,
    /// Notices a lost claim until Python drops the task. It's empty if a worker does that.
    _watcher: Owned<JoinSet<()>>,
    /// `None` if a worker is responsible for the claim.
    delivery: Owned<Option<Delivery>>,
    /// The locks and permits that last until the handler returns.
    kept: std::sync::Mutex<Vec<Py<PyAny>>>,
    /// What the package remembers about this run. It's dropped with the task, so nothing in it may have a finalizer.
    notes: OnceLock<Py<PyDict>>,
    #[pyo3(get)]
    id: String,
    /// The ID that the handler sees, which may be longer.
    #[pyo3(get)]
    handler_id: String,
    #[pyo3(get)]
    parent_id: Option<String>,
    #[pyo3(get)]
    group: Option<String>,
    #[pyo3(get)]
    title: String,
    #[pyo3(get)]
    description: Option<String>,
    /// JSON text.
    #[pyo3(get)]
    payload: Option<String>,
    /// A JSON object.
    #[pyo3(get)]
    arguments: Option<String>,
    /// The module of the definition that built the task.
    #[pyo3(get)]
    module: Option<String>,
    /// The names of that definition's parameters.
    parameters: Vec<String>,
    tags: Vec<String>,
    #[pyo3(get)]
    priority: u8,
    #[pyo3(get)]
    attempt: u32,
    #[pyo3(get)]
    token: u64,
    /// JSON text. Only a worker that collects spans reads it.
    #[pyo3(get)]
    trace_context: Option<String>,
}

impl Task {
    /// Wraps a task that the program claimed itself. This must be called on the runtime.
    pub(crate) fn watched(task: agentcoord::Task, open: &OpenSession, holder: Holder) -> Self {
        // When the garbage collector runs mustn't decide a task's fate.
        task.detach();
        let claim = Claim::new(Arc::new(task), open);
        claim.take_hold(holder);
        open.has_claimed.store(true, Ordering::Relaxed);

        let mut watcher = JoinSet::new();
        watcher.spawn(Arc::clone(&claim).watch());
        let delivery = Delivery {
            claim: Arc::clone(&claim),
            runtime: Handle::current(),
            has_arrived: AtomicBool::new(false),
        };

        Self::new(claim, watcher, Some(delivery))
    }

    /// Wraps a task that a worker claimed.
    pub(crate) fn in_worker(claim: Arc<Claim>, trace_context: Option<String>) -> Self {
        Self {
            trace_context,
            ..Self::new(claim, JoinSet::new(), None)
        }
    }

    fn new(claim: Arc<Claim>, watcher: JoinSet<()>, delivery: Option<Delivery>) -> Self {
        let task = &claim.task;
        let detail = task.detail();
        Self {
            id: task.short_id().to_owned(),
            handler_id: task.id().to_owned(),
            parent_id: task.parent_id().map(str::to_owned),
            title: task.title().to_owned(),
            description: detail.description.clone(),
            payload: detail.payload.clone(),
            arguments: detail.arguments.clone(),
            module: detail.module.clone(),
            parameters: detail.parameters.clone(),
            tags: detail.task.tags.clone(),
            group: task.group().map(str::to_owned),
            priority: detail.task.priority,
            attempt: task.attempt(),
            token: claim.token(),
            trace_context: None,
            claim: Owned::new(claim),
            _watcher: Owned::new(watcher),
            delivery: Owned::new(delivery),
            kept: std::sync::Mutex::default(),
            notes: OnceLock::new(),
        }
    }

    /// Returns the claim that code in this task's handler is bound to, if the task came from the client with these
    /// `holds`. Background work that a handler has started is free to move on, unless the handler lost its task.
    pub(crate) fn handler_claim(&self, py: Python<'_>, holds: &Holds) -> Option<Arc<Claim>> {
        // A forked child has sessions of its own.
        let claim = self.claim.get(py).ok()?;
        let is_bound = lock(&claim.hold).is_some() || *claim.is_lost.borrow();
        (is_bound && claim.holds.is_same(holds)).then(|| Arc::clone(claim))
    }

    /// Returns the underlying library task.
    pub(crate) fn claimed(&self, py: Python<'_>) -> PyResult<Arc<agentcoord::Task>> {
        Ok(Arc::clone(&self.claim.get(py)?.task))
    }
}

#[pymethods]
impl Task {
    /// Confirms that the program has received the task.
    fn accept(&self, py: Python<'_>) -> PyResult<()> {
        if let Some(delivery) = self.delivery.get(py)? {
            delivery.has_arrived.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Marks the start of a handler or a `with` block.
    fn enter(&self, py: Python<'_>) -> PyResult<()> {
        let claim = self.claim.get(py)?;
        let is_outermost = claim.blocks.fetch_add(1, Ordering::Relaxed) == 0;
        if is_outermost && self.delivery.get(py)?.is_none() {
            claim.take_hold(Holder::Handler);
        }
        Ok(())
    }

    /// Marks its end. This does nothing in a child that was forked inside it.
    fn leave(&self, py: Python<'_>) {
        if let Ok(claim) = self.claim.get(py) {
            if claim.blocks.fetch_sub(1, Ordering::Relaxed) == 1 {
                lock(&self.kept).clear();
            }
            claim.let_go();
        }
    }

    /// Keeps a lock or a permit that the program has thrown away, unless it has finished working on the task.
    fn keep(&self, py: Python<'_>, handle: Py<PyAny>) {
        if let Ok(claim) = self.claim.get(py)
            && (claim.blocks.load(Ordering::Relaxed) > 0 || !*claim.is_handler_stopped.borrow())
        {
            lock(&self.kept).push(handle);
        }
    }

    #[getter]
    fn tags<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        to_list(py, &self.tags)
    }

    #[getter]
    fn parameters<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        to_list(py, &self.parameters)
    }

    #[getter]
    fn notes(&self, py: Python<'_>) -> PyResult<&Py<PyDict>> {
        without_collector(py, || Ok(self.notes.get_or_init(|| PyDict::new(py).unbind())))
    }

    #[getter]
    fn is_lost(&self, py: Python<'_>) -> PyResult<bool> {
        Ok(*self.claim.get(py)?.is_lost.borrow())
    }

    /// Returns whether the task has been taken from its handler, given that the task, session or lock with this ID has
    /// been. The worker may not have noticed yet.
    fn is_lost_with(&self, py: Python<'_>, id: &str) -> PyResult<bool> {
        let claim = self.claim.get(py)?;
        let is_own = id == self.id || id == claim.client().session_id().as_str();
        let is_being_handled = lock(&claim.hold).is_some();
        Ok(*claim.is_lost.borrow() || (is_being_handled && (is_own || claim.client().is_lost())))
    }

    /// Whether a stopping worker has ended the handler's run.
    #[getter]
    fn is_handed_over(&self, py: Python<'_>) -> bool {
        self.claim.get(py).is_ok_and(|claim| claim.task.is_handed_over())
    }

    /// Whether the program has finished the task.
    #[getter]
    fn has_ended(&self, py: Python<'_>) -> PyResult<bool> {
        Ok(self.claim.get(py)?.has_ended())
    }

    /// Whether a wait or a handover has ended the handler's run.
    #[getter]
    fn is_suspended(&self, py: Python<'_>) -> bool {
        self.claim.get(py).is_ok_and(|claim| claim.task.is_suspended())
    }

    /// Lets an error fail the attempt, even though a wait has ended the handler's run.
    fn withdraw_suspension(&self, py: Python<'_>) {
        if let Ok(claim) = self.claim.get(py) {
            claim.task.withdraw_suspension();
        }
    }

    /// Fails the task, because the handler needs part of a step's exception that wasn't saved. This always raises.
    fn refuse_failure(&self, py: Python<'_>, step: &str, reason: &str) -> PyResult<()> {
        // The handler has returned, so this is something like an error reporter.
        if lock(&self.claim.get(py)?.hold).is_none() {
            return Err(PyAttributeError::new_err(reason.to_owned()));
        }
        Err(CallError::from(self.claimed(py)?.refuse_failure(step, reason)).raise(py))
    }

    /// Lists the saved calls whose names start with `prefix`, with their targets, and then the failed ones.
    fn list_earlier_calls(&self, py: Python<'_>, prefix: String) -> PyResult<Call> {
        let task = self.claimed(py)?;
        Ok(Call::new(async move {
            let calls = task.list_earlier_calls(&prefix).await?;
            Ok((calls.saved, calls.failed))
        }))
    }

    fn load_earlier_calls(&self, py: Python<'_>) -> PyResult<Call> {
        let task = self.claimed(py)?;
        Ok(Call::new(async move { Ok(task.load_earlier_calls().await?) }))
    }

    fn list_step_functions(&self, py: Python<'_>) -> PyResult<Vec<u64>> {
        Ok(self.claimed(py)?.list_step_functions())
    }

    #[expect(clippy::needless_pass_by_value, reason = "PyO3 can't lend a list")]
    fn would_retry(
        &self,
        py: Python<'_>,
        #[pyo3(from_py_with = crate::interpreter::from_list)] causes: Vec<String>,
    ) -> PyResult<bool> {
        Ok(self.claimed(py)?.would_retry(&causes))
    }

    #[getter]
    fn is_replaying(&self, py: Python<'_>) -> PyResult<bool> {
        Ok(self.claimed(py)?.is_replaying())
    }

    fn pass_over(&self, py: Python<'_>, prefix: &str) -> PyResult<()> {
        self.claimed(py)?.pass_over(prefix);
        Ok(())
    }

    fn peek_result(&self, py: Python<'_>, name: &str) -> PyResult<Option<String>> {
        Ok(self.claimed(py)?.peek_result(name))
    }

    fn skip_calls(&self, py: Python<'_>, #[pyo3(from_py_with = from_list)] names: Vec<String>) -> PyResult<()> {
        self.claimed(py)?.skip_calls(names);
        Ok(())
    }

    fn warn(&self, py: Python<'_>, warning: &Bound<'_, PyString>) -> PyResult<()> {
        self.claimed(py)?.warn(&warning.to_string_lossy());
        Ok(())
    }

    fn emit(&self, py: Python<'_>, step: Option<&str>, json: String) -> PyResult<()> {
        // Nothing else would stop a thread that's still reading from its model.
        let claim = self.claim.get(py)?;
        if *claim.is_lost.borrow() {
            return Err(CallError::from(claim.loss_error()).raise(py));
        }

        let emitted = claim.task.emit_json(step, json);
        emitted.map_err(|error| CallError::from(error).raise(py))
    }

    fn withdraw_values(&self, py: Python<'_>, step: &str) -> PyResult<()> {
        self.claim.get(py)?.task.withdraw_values(step);
        Ok(())
    }

    /// Makes the task fail without a retry, and raises `Fatal`.
    fn halt_fatally(&self, py: Python<'_>, reason: &Bound<'_, PyString>) -> PyResult<()> {
        Err(CallError::from(self.claimed(py)?.halt_fatally(&reason.to_string_lossy())).raise(py))
    }

    /// Records how the attempt ended. A result is stored unchanged.
    fn end(&self, py: Python<'_>, ending: Ending) -> PyResult<Call> {
        let claim = Arc::clone(self.claim.get(py)?);
        let endings = claim.endings.clone();
        Ok(Call::new(endings.track(async move { Ok(claim.end(ending).await?) })).shielded())
    }

    fn progress(&self, py: Python<'_>, note: String, percent: Option<i64>, is_in_step: bool) -> PyResult<Call> {
        let task = self.claimed(py)?;
        Ok(Call::new(async move {
            let percent = percent.map(|value| in_range("percent", value, 0..=100)).transpose()?;
            Ok(task.report_progress(note, percent, is_in_step).await?)
        }))
    }

    fn set_state(&self, py: Python<'_>, json: String, is_in_step: bool) -> PyResult<Call> {
        let task = self.claimed(py)?;
        Ok(Call::new(async move { Ok(task.report_state(json, is_in_step).await?) }))
    }

    /// Says whether all of the handler's branches are waiting, so that its task can be suspended at once.
    fn report_branches(&self, py: Python<'_>, are_idle: bool) {
        if let Ok(claim) = self.claim.get(py) {
            claim.task.report_branches(are_idle);
        }
    }

    /// Whether one of the handler's steps is running.
    #[getter]
    fn has_running_steps(&self, py: Python<'_>) -> bool {
        self.claim.get(py).is_ok_and(|claim| claim.task.has_running_steps())
    }

    /// Whether a wait, a misuse or a handover has ended the handler's run.
    #[getter]
    fn is_halted(&self, py: Python<'_>) -> bool {
        self.claim.get(py).is_ok_and(|claim| claim.task.is_halted())
    }

    fn extend(&self, py: Python<'_>, lease: f64) -> PyResult<Call> {
        let task = self.claimed(py)?;
        Ok(Call::new(
            async move { Ok(task.extend(seconds("lease", lease)?).await?) },
        ))
    }

    fn ended_task(&self, py: Python<'_>) -> PyResult<Call> {
        let task = self.claimed(py)?;
        let work = async move { Ok(task.ended_task().await?) };
        Ok(Call::with_conversion(work, |py, ended| match ended {
            Some(ended) => outcome::to_record(py, ended),
            None => Ok(py.None()),
        }))
    }

    fn dependency_results(&self, py: Python<'_>) -> PyResult<Call> {
        let task = self.claimed(py)?;
        Ok(Call::with_conversion(
            async move { Ok(task.dependency_results().await?) },
            outcome::to_records,
        ))
    }
}
