//! The library's worker, with handlers that run in Python.
//!
//! The worker runs on the runtime and never calls Python. It queues [`Order`]s, which an event loop takes in batches
//! and threads take one at a time. Python responds through [`Job::finish`], which never blocks.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use agentcoord::core::limits;
use agentcoord::worker::{ClaimLost, HandlerResult, WorkerSummary};
use agentcoord::{CoordinationClient, Error, Failure};
use pyo3::prelude::*;
use pyo3::types::PyList;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{Mutex, oneshot, watch};
use tokio::task::JoinSet;

use crate::call::Call;
use crate::closing::{Endings, OpenSession};
use crate::convert::{in_range, not_negative, seconds, time_limit};
use crate::ending::Ending;
use crate::error::{CallError, raise};
use crate::fate::Fates;
use crate::hung::HangWatch;
use crate::interpreter::{from_list, to_object, without_collector};
use crate::record::{Object, fields, record};
use crate::runtime::{Owned, lock, runtime};
use crate::session::Session;
use crate::task::{Claim, Task};
use crate::writer::Writer;

/// The same limit as in `agentcoord tasks work`.
const MAX_CONCURRENCY: usize = 1_000;

/// How long a handler that has lost its task keeps its slot.
const TIME_TO_STOP: Duration = Duration::from_secs(2);

/// How long the handlers get after SIGTERM, unless `grace` is finite. Kubernetes and ECS allow 30 seconds in all.
const DEFAULT_TERMINATION_GRACE: Duration = Duration::from_secs(20);

/// How long it may run before its thread is interrupted. That has to happen just before other tasks stop waiting for it.
const TIME_TO_INTERRUPT: Duration = Duration::from_millis(limits::STOP_TIMEOUT - 250);

/// What Python should do next.
#[derive(IntoPyObject)]
enum Order {
    /// Run the handler.
    Start(Job),
    /// Cancel the handler of the claim with this token.
    Cancel(u64),
}

/// The worker's link to the handlers in Python.
#[derive(Clone)]
struct Handlers {
    orders: UnboundedSender<Order>,
    abandoned: Arc<AtomicU64>,
    open: Arc<OpenSession>,
    phase: watch::Receiver<Phase>,
    is_tracing: bool,
    /// The tags that have a timeout.
    timed_tags: Arc<[String]>,
}

/// What a job holds until its handler has returned.
struct Reply {
    sender: oneshot::Sender<Ending>,
    is_running: Box<dyn Send>,
}

/// One run of the handler. If Python drops it unfinished, its task is released.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Job {
    claim: Owned<Arc<Claim>>,
    reply: Owned<std::sync::Mutex<Option<Reply>>>,
    /// When to interrupt the handler. This is set once it has been abandoned.
    deadline: Arc<OnceLock<Instant>>,
    phase: Owned<watch::Receiver<Phase>>,
    trace_context: Option<String>,
    watch: Option<Arc<HangWatch>>,
}

#[pymethods]
impl Job {
    fn task(&self, py: Python<'_>) -> PyResult<Py<Task>> {
        let claim = Arc::clone(self.claim.get(py)?);
        if let Some(watch) = &self.watch {
            watch.set_running(true);
        }
        to_object(py, Task::in_worker(claim, self.trace_context.clone()))
    }

    /// Whether the handler took so long to stop that its slot has moved on.
    #[getter]
    fn is_abandoned(&self) -> bool {
        self.deadline.get().is_some()
    }

    /// How many seconds are left until an abandoned handler should be interrupted.
    #[getter]
    fn time_left(&self) -> Option<f64> {
        let deadline = self.deadline.get()?;
        Some(deadline.saturating_duration_since(Instant::now()).as_secs_f64())
    }

    /// Whether the worker has been asked to stop. Its slots hear of that a moment later, and can still claim a task.
    #[getter]
    fn is_worker_stopping(&self, py: Python<'_>) -> PyResult<bool> {
        Ok(*self.phase.get(py)?.borrow() >= Phase::Stopping)
    }

    /// Records that the handler is about to be cancelled, so that its running steps don't count as failed.
    fn interrupt(&self, py: Python<'_>) {
        if let Ok(claim) = self.claim.get(py) {
            claim.interrupt();
        }
    }

    /// Reports that the handler is leaving a thread behind that can't be stopped.
    fn report_hung_thread(&self) {
        if let Some(watch) = &self.watch {
            watch.report();
        }
    }

    /// Reports that the handler has returned, which frees its slot.
    fn finish(&self, py: Python<'_>, mut ending: Ending) -> PyResult<()> {
        // A signal may have reached the handler's subprocesses too, and cut its work short.
        let is_interrupted = match *self.phase.get(py)?.borrow() {
            Phase::Working | Phase::Stopping => false,
            Phase::Terminating => ending.0.as_ref().is_err_and(Failure::is_retry),
            Phase::Releasing => true,
        };
        if is_interrupted {
            ending = Ending(Err(Failure::put_back("the worker is shutting down")));
        }

        if let Some(watch) = &self.watch {
            watch.set_running(false);
        }
        let reply = lock(self.reply.get(py)?).take();
        if let Some(reply) = reply {
            drop(reply.is_running);
            // Nobody is listening if the worker has released the task in the meantime.
            drop(reply.sender.send(ending));
        }
        Ok(())
    }
}

/// Unless it's disarmed first, dropping this tells Python that a running handler has lost its task.
struct CancelOnDrop<'a> {
    claim: Option<&'a Claim>,
    orders: &'a UnboundedSender<Order>,
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(claim) = self.claim {
            claim.mark_lost();
            // If Python has stopped taking orders, it has cancelled its handlers already.
            drop(self.orders.send(Order::Cancel(claim.token())));
        }
    }
}

/// Hands a task to Python, and waits for its handler to return.
async fn handle(task: Arc<agentcoord::Task>, claim_over: ClaimLost, handlers: Handlers) -> HandlerResult {
    task.load_earlier_calls().await?;
    let trace_context = task.detail().task.trace_context.clone().filter(|_| handlers.is_tracing);

    let claim = Claim::new(Arc::clone(&task), &handlers.open);
    let (sender, mut returned) = oneshot::channel();
    let is_running = Box::new(task.mark_running());
    let deadline = Arc::new(OnceLock::new());
    let has_timeout = handlers
        .timed_tags
        .iter()
        .any(|tag| task.detail().task.tags.contains(tag));
    let watch = if has_timeout {
        HangWatch::new(task.short_id())
    } else {
        None
    };
    let job = Job {
        claim: Owned::new(Arc::clone(&claim)),
        reply: Owned::new(Some(Reply { sender, is_running }).into()),
        deadline: Arc::clone(&deadline),
        phase: Owned::new(handlers.phase),
        trace_context,
        watch: watch.clone(),
    };
    // If this fails, the job is dropped and so its task is released.
    drop(handlers.orders.send(Order::Start(job)));

    // The worker drops this future when it releases the task.
    let mut cancel = CancelOnDrop {
        claim: Some(&claim),
        orders: &handlers.orders,
    };
    tokio::select! {
        biased;
        ending = &mut returned => {
            cancel.claim = None;
            return ending.map_or_else(|_| Err(Failure::put_back("the handler never ran")), |Ending(ending)| ending);
        }
        _ = claim_over => drop(cancel),
    }

    let lost_at = Instant::now();
    if tokio::time::timeout(TIME_TO_STOP, &mut returned).await.is_err() {
        tracing::warn!(
            "the handler of task {} is still running after losing its task or timing out; continuing without it",
            task.short_id()
        );
        deadline.get_or_init(|| lost_at + TIME_TO_INTERRUPT);
        handlers.abandoned.fetch_add(1, Ordering::Relaxed);
        if let Some(watch) = watch {
            tokio::spawn(watch.enforce((lost_at + TIME_TO_INTERRUPT + TIME_TO_STOP).into()));
        }
    }
    Err(Failure::put_back("the claim is over"))
}

/// How far Python has asked the worker to wind down.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Working,
    Stopping,
    /// Like `Stopping`, after SIGTERM.
    Terminating,
    Releasing,
}

async fn reach(mut phases: watch::Receiver<Phase>, phase: Phase) {
    // An error means that Python has dropped the worker, which is past every phase.
    drop(phases.wait_for(|now| *now >= phase).await);
}

struct Running {
    /// Closed when the worker has finished.
    orders: Mutex<UnboundedReceiver<Order>>,
    /// Holds the worker's one task, which is aborted when this is dropped.
    run: Mutex<JoinSet<agentcoord::Result<WorkerSummary>>>,
    phase: watch::Sender<Phase>,
    is_stopping: Arc<AtomicBool>,
    fates: Fates,
}

/// The arguments of `CoordinationClient.work`.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
struct Options {
    #[pyo3(from_py_with = from_list)]
    tags: Vec<String>,
    /// The definitions' timeouts, in seconds.
    #[pyo3(from_py_with = from_list)]
    timeouts: Vec<(String, f64)>,
    is_tracing: bool,
    concurrency: i64,
    grace: f64,
    lease: Option<f64>,
    limit: Option<i64>,
    until_empty: bool,
    until_done: bool,
}

impl Options {
    /// SIGKILL follows sooner or later, so there's no point in waiting without a limit.
    fn termination_grace(&self) -> agentcoord::Result<Duration> {
        if self.grace.is_finite() {
            time_limit("grace", self.grace)
        } else {
            Ok(DEFAULT_TERMINATION_GRACE)
        }
    }

    fn configure(
        self,
        client: &CoordinationClient,
        phase: &watch::Sender<Phase>,
    ) -> agentcoord::Result<agentcoord::worker::Worker> {
        let grace = time_limit("grace", self.grace)?;
        let termination_grace = self.termination_grace()?;
        let terminating = reach(phase.subscribe(), Phase::Terminating);
        let released = reach(phase.subscribe(), Phase::Releasing);
        let releasing = async move {
            terminating.await;
            tokio::time::timeout(termination_grace, released).await.unwrap_or(());
        };

        let mut timeouts = Vec::new();
        for (tag, timeout) in self.timeouts {
            timeouts.push((tag, time_limit("timeout", timeout)?));
        }

        let mut worker = client
            .worker(self.tags)
            .timeouts(timeouts)
            .concurrency(in_range("concurrency", self.concurrency, 1..=MAX_CONCURRENCY)?)
            .until(reach(phase.subscribe(), Phase::Stopping))
            // The tasks are released either way: when the grace period is over, or when Python asks.
            .release_when(async move { tokio::time::timeout(grace, releasing).await.unwrap_or(()) });
        if let Some(lease) = self.lease {
            worker = worker.lease(seconds("lease", lease)?);
        }
        if let Some(limit) = self.limit {
            worker = worker.limit(not_negative("limit", limit)?);
        }
        if self.until_empty {
            worker = worker.until_empty();
        }
        if self.until_done {
            worker = worker.until_done();
        }
        Ok(worker)
    }
}

/// Lets a worker continue in later sessions, unless it runs inside a lock or claim that's lost along with this one.
fn outlive_session(
    py: Python<'_>,
    worker: agentcoord::worker::Worker,
    writer: &Writer,
) -> PyResult<agentcoord::worker::Worker> {
    if writer.handler_claim.is_some() {
        return Ok(worker);
    }

    let sessions = writer.open.sessions.clone();
    let find_lost = writer.open.holds.around_worker();
    if let Some(lost) = find_lost(&sessions.current()) {
        return Err(CallError::fenced(&sessions.current(), lost).raise(py));
    }

    Ok(worker.continue_in(sessions.clone(), move || {
        let Some(lost) = find_lost(&sessions.current()) else {
            return true;
        };
        tracing::warn!("the worker is stopping, because it was started inside {lost}, which has been lost");
        false
    }))
}

/// A running worker. If Python drops it, its tasks are released in the background.
#[pyclass(name = "Worker", frozen, module = "agentcoord._native")]
pub(crate) struct NativeWorker {
    running: Owned<Arc<Running>>,
    #[pyo3(get)]
    concurrency: i64,
    /// How many seconds the handlers get after SIGTERM.
    #[pyo3(get)]
    termination_grace: f64,
    abandoned: Arc<AtomicU64>,
    endings: Endings,
}

impl NativeWorker {
    fn advance(&self, py: Python<'_>, to: Phase) -> PyResult<()> {
        let running = self.running.get(py)?;
        running.is_stopping.store(true, Ordering::Relaxed);
        running.phase.send_modify(|now| *now = to.max(*now));
        Ok(())
    }
}

#[pymethods]
impl NativeWorker {
    #[new]
    fn start(py: Python<'_>, session: &Session, options: Options) -> PyResult<Py<Self>> {
        let writer = session.writer(py)?;
        let concurrency = options.concurrency;
        let is_tracing = options.is_tracing;
        let timed_tags = options.timeouts.iter().map(|(tag, _)| tag.clone()).collect();
        let termination_grace = options.termination_grace().map_err(|error| raise(py, error))?;
        let phase = watch::Sender::new(Phase::Working);
        let worker = options
            .configure(&writer.first_session(), &phase)
            .map_err(|error| raise(py, error))?;
        let worker = outlive_session(py, worker, &writer)?;
        let is_stopping = worker.stopping_flag();

        let fates = Fates::default();
        let recorded = fates.clone();
        let worker = worker.on_fate(move |task, fate| recorded.add(task, fate));

        let (sender, orders) = unbounded_channel();
        let abandoned = Arc::default();
        let endings = writer.open.endings.clone();
        let handlers = Handlers {
            orders: sender,
            abandoned: Arc::clone(&abandoned),
            open: writer.open,
            phase: phase.subscribe(),
            is_tracing,
            timed_tags,
        };
        let work = worker.run_raw(Arc::new(move |task, claim_over| {
            Box::pin(handle(task, claim_over, handlers.clone()))
        }));
        let mut run = JoinSet::new();
        run.spawn_on(work, runtime()?.handle());

        let running = Running {
            orders: Mutex::new(orders),
            run: Mutex::new(run),
            phase,
            is_stopping,
            fates,
        };
        let worker = Self {
            running: Owned::new(Arc::new(running)),
            concurrency,
            termination_grace: termination_grace.as_secs_f64(),
            abandoned,
            endings,
        };
        to_object(py, worker)
    }

    /// How many jobs have been abandoned.
    #[getter]
    fn abandoned(&self) -> u64 {
        self.abandoned.load(Ordering::Relaxed)
    }

    /// Whether its handlers are using the time that they get after SIGTERM.
    #[getter]
    fn is_terminating(&self, py: Python<'_>) -> PyResult<bool> {
        Ok(*self.running.get(py)?.phase.borrow() == Phase::Terminating)
    }

    /// Returns how the runs have ended that were recorded since the last call.
    fn take_fates<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        let fates = self.running.get(py)?.fates.take();
        without_collector(py, || PyList::new(py, fates))
    }

    /// Waits for orders and returns all that are queued. The list is empty once the worker has finished.
    fn next_orders(&self, py: Python<'_>) -> PyResult<Call> {
        let running = Arc::clone(self.running.get(py)?);
        Ok(Call::new(async move {
            let mut batch = Vec::new();
            running.orders.lock().await.recv_many(&mut batch, MAX_CONCURRENCY).await;
            Ok(batch)
        }))
    }

    /// Waits for a job, or returns `None` once the worker has finished.
    fn next_job(&self, py: Python<'_>) -> PyResult<Call> {
        let running = Arc::clone(self.running.get(py)?);
        Ok(Call::new(async move {
            let mut orders = running.orders.lock().await;
            // A thread can't be cancelled, so the other orders don't apply.
            while let Some(order) = orders.recv().await {
                if let Order::Start(job) = order {
                    return Ok(Some(job));
                }
            }
            Ok(None)
        }))
    }

    /// Stops claiming, and starts the grace period.
    fn stop(&self, py: Python<'_>) -> PyResult<()> {
        self.advance(py, Phase::Stopping)
    }

    /// Stops claiming after SIGTERM, and releases the running tasks once `termination_grace` is over.
    fn terminate(&self, py: Python<'_>) -> PyResult<()> {
        if self.termination_grace > 0.0 {
            self.advance(py, Phase::Terminating)
        } else {
            self.release(py)
        }
    }

    /// Stops claiming, and releases the running tasks.
    fn release(&self, py: Python<'_>) -> PyResult<()> {
        self.advance(py, Phase::Releasing)
    }

    /// Releases the running tasks, and waits for that.
    fn shut_down(&self, py: Python<'_>) -> PyResult<Call> {
        self.release(py)?;

        let running = Arc::clone(self.running.get(py)?);
        let finish = async move {
            // Either the worker has been joined already, or an exception is on its way out that says more.
            running.run.lock().await.join_next().await;
            Ok(())
        };
        Ok(Call::new(self.endings.track(finish)).shielded())
    }

    /// Waits for the worker to finish. Only the first call that gets that far returns the counts.
    fn join(&self, py: Python<'_>) -> PyResult<Call> {
        let running = Arc::clone(self.running.get(py)?);
        let work = async move {
            match running.run.lock().await.join_next().await {
                Some(Ok(worked)) => Ok(worked?),
                Some(Err(panic)) => Err(Error::backend("the worker crashed", panic).into()),
                None => Ok(WorkerSummary::default()),
            }
        };
        Ok(Call::with_conversion(work, to_record))
    }
}

fn to_record(py: Python<'_>, worked: WorkerSummary) -> PyResult<Object> {
    let fields = fields!(
        py,
        completed = worked.completed,
        retried = worked.retried,
        failed = worked.failed,
        released = worked.released,
        lost = worked.lost,
    );
    record("Worked", &fields)
}
