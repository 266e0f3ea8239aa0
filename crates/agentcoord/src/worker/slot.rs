//! A worker's slot handles one task at a time, from claiming it to recording the result.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::task::ClaimTask;
use agentcoord_core::{Error, Noun, Result, boxed};
use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::Instrument;

use super::claim_guard::ClaimGuard;
use super::failure_pause::{FailurePause, PauseLimits};
use super::handler::{Handler, HandlerExit};
use super::isolation::{Admission, POSTPONEMENT};
use super::pace::{ClaimPermit, Pace};
use super::phase::{Phase, Phases};
use super::recorder::Recorder;
use super::run_endings::{end_run, start_run};
use super::summary::WorkerSummary;
use super::trace;
use super::waiting::WaitingTasks;
use crate::session::CoordinationClient;
use crate::task::{self, Fate, Task};

/// How long a task waits for its earlier run to end. There has to be a limit, because that run may be waiting for it.
const EARLIER_RUN_TIMEOUT: Duration = Duration::from_secs(10);

const POSTPONED_NOTE: &str = "it has lost two workers, so it's waiting for an idle one";

type OnFate = Box<dyn Fn(&Task, &Fate) + Send + Sync>;

/// When a worker that has nothing to claim stops.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Until {
    /// Only when it's told to.
    Stopped,
    /// When none of its own tasks can lead to more work.
    Empty,
    /// When no other agent's task can either.
    Done,
}

/// What a worker's slots claim, and when they stop.
pub(super) struct SlotConfig {
    pub(super) claim: ClaimTask,
    pub(super) concurrency: usize,
    pub(super) limit: u64,
    pub(super) until: Until,
    pub(super) pauses_after_failures: bool,
    pub(super) on_fate: OnFate,
}

impl SlotConfig {
    /// Returns whether the worker runs until it's told to stop.
    fn is_service(&self) -> bool {
        self.until == Until::Stopped && self.limit == u64::MAX
    }

    fn new_pause(&self) -> Option<FailurePause> {
        let limits = if self.is_service() {
            PauseLimits::SERVICE
        } else {
            PauseLimits::BATCH
        };
        self.pauses_after_failures.then(|| FailurePause::new(limits))
    }

    /// Puts the worker into a session.
    fn new_recorder(&self, client: CoordinationClient, phases: &Phases) -> Recorder {
        client.add_worker();
        Recorder::new(client, self.claim.clone(), self.concurrency, phases.clone())
    }
}

/// How a claim looks for a task.
#[derive(Clone, Copy)]
enum Search {
    Waiting,
    Immediate,
}

/// How a slot's attempt to claim a task ended.
enum ClaimAttempt {
    Claimed(ClaimGuard),
    NothingReady,
    /// The slot has to give up its permit, because the worker is pausing or isolating a task.
    Interrupted,
}

/// State shared by all slots of a worker.
pub(super) struct Slots {
    config: SlotConfig,
    phases: Phases,
    handler: Handler,
    pace: Arc<Pace>,
    /// The recorder of the session in which the slots claim tasks.
    recorder: watch::Sender<Arc<Recorder>>,
    /// In a worker that stops by itself, only the idle slot that holds this waits for a task. The backend could offer
    /// a task to a second one just as the first decides that there's no work left.
    idle_waiter: tokio::sync::Mutex<()>,
    /// The tasks whose handlers are running. A handler can outlast its claim.
    running: watch::Sender<HashSet<String>>,
    waiting: WaitingTasks,
    summary: Mutex<WorkerSummary>,
}

impl Slots {
    pub(super) fn new(client: CoordinationClient, config: SlotConfig, phases: Phases, handler: Handler) -> Self {
        let recorder = config.new_recorder(client, &phases);
        Self {
            pace: Arc::new(Pace::new(config.limit, config.new_pause())),
            recorder: watch::Sender::new(Arc::new(recorder)),
            config,
            phases,
            handler,
            idle_waiter: tokio::sync::Mutex::default(),
            running: watch::Sender::default(),
            waiting: WaitingTasks::default(),
            summary: Mutex::default(),
        }
    }

    fn recorder(&self) -> Arc<Recorder> {
        Arc::clone(&self.recorder.borrow())
    }

    pub(super) fn client(&self) -> CoordinationClient {
        self.recorder.borrow().client.clone()
    }

    /// Makes the slots claim their next tasks in another session.
    pub(super) fn switch_session(&self, client: CoordinationClient) {
        let recorder = self.config.new_recorder(client, &self.phases);
        self.recorder.send_replace(Arc::new(recorder));
    }

    /// Holds up the closing of the slots' session until they've released their tasks. Each slot has a receiver of
    /// `working`. Returns whether the session was closed before they had all finished.
    pub(super) async fn release_on_close(self: Arc<Self>, working: watch::Sender<()>) -> bool {
        let mut switches = self.recorder.subscribe();

        loop {
            let client = self.client();
            let mut must_stop = client.enlist_worker();
            tokio::select! {
                biased;
                () = working.closed() => return false,
                _ = switches.changed() => continue,
                _ = must_stop.wait_for(|must_stop| *must_stop) => {}
            }

            self.phases.advance(Phase::Releasing);
            working.closed().await;
            return true;
        }
    }

    pub(super) fn stops_when_idle(&self) -> bool {
        self.config.until != Until::Stopped
    }

    pub(super) fn summary(&self) -> WorkerSummary {
        *self.summary.lock()
    }

    /// Claims and runs tasks in one slot, until there is nothing more to do.
    #[boxed]
    pub(super) async fn work(self: Arc<Self>) -> Result<()> {
        let mut delegated = JoinSet::new();

        while let Some((mut permit, first)) = self.next_task().await? {
            let mut next = Some(first);
            while let Some(guard) = next {
                let span = trace::task_span(&guard.task);
                let running = self.run_task(Arc::new(guard), &mut permit, &mut delegated);
                next = match running.instrument(span).await {
                    Ok(next) => next,
                    // The request will finish in the background once the backend is back.
                    Err(Error::Unavailable { .. }) => None,
                    Err(error) => return Err(error),
                };
            }
            while delegated.try_join_next().is_some() {}
        }

        delegated.join_all().await;
        Ok(())
    }

    /// Returns the next task, or `None` if this slot is done.
    async fn next_task(&self) -> Result<Option<(ClaimPermit<'_>, ClaimGuard)>> {
        tokio::select! {
            // If a task arrives while the worker is stopping, it goes back in the queue.
            biased;
            () = self.phases.wait_for(Phase::Finishing) => Ok(None),
            next = self.find_task() => next,
        }
    }

    /// Claims a task once the worker's pace allows it. Returns `None` if the worker won't start any more tasks.
    ///
    /// In a worker that stops by itself, a slot first claims without waiting. If nothing is ready, it lines up to be
    /// the idle waiter, which waits for a task and stops the worker if none can come.
    async fn find_task(&self) -> Result<Option<(ClaimPermit<'_>, ClaimGuard)>> {
        let mut idle_waiter = None;

        while let Some(mut permit) = self.pace.acquire_permit().await {
            match self.claim_with(&mut permit, idle_waiter.is_some()).await? {
                ClaimAttempt::Claimed(guard) => return Ok(Some((permit, guard))),
                ClaimAttempt::NothingReady if idle_waiter.is_none() => {
                    // The worker can't become idle while this slot holds on to its permit.
                    drop(permit);
                    idle_waiter = Some(self.idle_waiter.lock().await);
                }
                // If the idle waiter has stopped the worker, there won't be another permit.
                ClaimAttempt::NothingReady => {}
                ClaimAttempt::Interrupted => self.wait_for_withdrawals().await,
            }
        }
        Ok(None)
    }

    /// Claims a task, unless the permit is revoked first.
    async fn claim_with(&self, permit: &mut ClaimPermit<'_>, is_idle_waiter: bool) -> Result<ClaimAttempt> {
        let claim = async {
            match self.config.until {
                Until::Stopped => self.claim(Search::Waiting).await,
                _ if is_idle_waiter => self.claim_unless_finished().await,
                _ => self.claim(Search::Immediate).await,
            }
        };

        tokio::select! {
            biased;
            () = permit.interrupted() => Ok(ClaimAttempt::Interrupted),
            claimed = claim => Ok(claimed?.map_or(ClaimAttempt::NothingReady, ClaimAttempt::Claimed)),
        }
    }

    #[boxed]
    async fn claim(&self, search: Search) -> Result<Option<ClaimGuard>> {
        let wait = match search {
            Search::Waiting => None,
            Search::Immediate => Some(0),
        };
        let request = ClaimTask {
            wait,
            ..self.config.claim.clone()
        };

        loop {
            let mut switches = self.recorder.subscribe();
            let client = self.client();
            // A claim only subscribes if it has to wait, but the slot needs to hear at once when any claim is lost. If
            // this fails, the claim deals with the outage, and the slot still checks on its task periodically.
            drop(client.connection().subscribe_to_tickets().await);

            match task::claim_for_worker(&client, request.clone(), self.config.is_service()).await {
                // The worker either switches to another session, or stops its slots.
                Err(error) if client.notice_end(&error) => drop(switches.changed().await),
                // Redis lost the task before it could be read.
                Err(Error::NotFound { noun: Noun::Task, .. }) => {}
                claimed => return Ok(claimed?.map(ClaimGuard::new)),
            }
        }
    }

    /// Waits for a task for as long as one may still come, and then stops the worker.
    #[boxed]
    async fn claim_unless_finished(&self) -> Result<Option<ClaimGuard>> {
        let started = tokio::select! {
            biased;
            started = self.wait_until_finished() => started?,
            claimed = self.claim(Search::Waiting) => return claimed,
        };

        // The last task to finish may have unblocked another, which was offered to the claim that we just dropped.
        self.wait_until_withdrawn().await;
        let claimed = self.claim(Search::Immediate).await?;
        if claimed.is_none() {
            self.pace.stop_if_still_idle(started);
        }
        Ok(claimed)
    }

    /// Waits until there's no task left that the worker waits for. Returns the number of tasks that it has started.
    async fn wait_until_finished(&self) -> Result<u64> {
        let started = self.pace.wait_until_idle().await;
        let client = self.client();
        self.waiting.finished(client.connection()).await?;

        if self.config.until == Until::Done {
            client
                .connection()
                .wait_until_done(client.session_id(), &self.config.claim.tags)
                .await?;
        }
        Ok(started)
    }

    /// Waits for dropped claims to be withdrawn. If that takes too long, it carries on in the background.
    pub(super) async fn wait_for_withdrawals(&self) {
        // A timeout is fine, since the withdrawals don't depend on this call.
        tokio::select! {
            () = self.wait_until_withdrawn() => {}
            () = self.stalled() => {}
        }
    }

    async fn wait_until_withdrawn(&self) {
        let client = self.client();
        tokio::select! {
            () = client.connection().cancellations().wait_until_empty() => {}
            () = client.lost() => {}
        }
    }

    pub(super) async fn stalled(&self) {
        self.client().connection().stalled().await;
    }

    /// Runs the handler and records the result. Returns the next task if it was claimed in the same transaction.
    async fn run_task(
        self: &Arc<Self>,
        guard: Arc<ClaimGuard>,
        permit: &mut ClaimPermit<'_>,
        delegated: &mut JoinSet<()>,
    ) -> Result<Option<ClaimGuard>> {
        let task = &guard.task;
        let must_claim_again = self.wait_for_earlier_run(task).await;
        let admission = if must_claim_again || !self.phases.is_claiming() {
            Admission::Return
        } else {
            permit.start(task)
        };

        // If the snooze fails, the task simply returns to the queue.
        if admission == Admission::Postpone && task.snooze(POSTPONEMENT, POSTPONED_NOTE).await.is_ok() {
            guard.settle();
            self.pace.expect_return(POSTPONEMENT);
        }
        if admission != Admission::Start {
            // Unless the task was snoozed, dropping the guard returns it to the queue.
            drop(guard);
            self.wait_for_withdrawals().await;
            return Ok(None);
        }

        let recorder = self.recorder();
        let _running = RunningGuard::new(&self.running, task);
        tokio::select! {
            biased;
            marked = task.mark_restart() => marked?,
            () = self.phases.wait_for(Phase::Releasing) => return Ok(None),
        }

        let run = start_run(task, &self.config.claim.tags);
        let exit = self.handler.run(task, run.clone(), &self.phases).await;
        let has_timed_out = matches!(exit, HandlerExit::TimedOut(_));
        let (fate, next) = match exit {
            HandlerExit::ClaimEnded(fate) => (fate, None),
            HandlerExit::Returned(outcome) | HandlerExit::TimedOut(outcome) => tokio::select! {
                recorded = recorder.record(&guard, outcome, permit) => recorded?,
                () = self.shutdown_timeout() => {
                    return Err(Error::unavailable("the worker stopped during an outage"));
                }
            },
        };
        guard.settle();
        if let Some(run) = run {
            end_run(task, run, &fate, has_timed_out);
        }

        if fate == Fate::Delegated {
            delegated.spawn(self.follow(Arc::clone(task)).in_current_span().boxed());
        } else {
            self.report(task, &fate);
        }
        if matches!(fate, Fate::Lost { .. }) {
            delegated.spawn(self.vacate(Arc::clone(task)).in_current_span().boxed());
        }
        permit.finish(task, &fate);
        Ok(next)
    }

    /// Waits while another slot is still running a task under an earlier claim.
    ///
    /// Returns whether the task has to be claimed again, because the wait has used up part of its lease. That's false
    /// if there was no earlier run, or if it outlasts [`EARLIER_RUN_TIMEOUT`], in which case the two runs overlap.
    async fn wait_for_earlier_run(&self, task: &Task) -> bool {
        if !self.running.borrow().contains(task.short_id()) {
            return false;
        }

        let mut running = self.running.subscribe();
        tokio::select! {
            _ = running.wait_for(|tasks| !tasks.contains(task.short_id())) => {}
            () = self.phases.wait_for(Phase::Finishing) => {}
            () = tokio::time::sleep(EARLIER_RUN_TIMEOUT) => return false,
        }
        true
    }

    /// Follows a delegated claim, which still counts as one of the worker's tasks but doesn't need a slot.
    fn follow(self: &Arc<Self>, task: Arc<Task>) -> impl Future<Output = ()> + use<> {
        let slots = Arc::clone(self);
        let delegation = self.pace.delegate();

        async move {
            let fate = slots.recorder().follow(&task).await;
            slots.report(&task, &fate);
            delegation.finish(&task, &fate);
        }
    }

    /// Lets whatever follows a task that may have been cancelled start, once its handler has stopped.
    fn vacate(self: &Arc<Self>, task: Arc<Task>) -> impl Future<Output = ()> + use<> {
        let slots = Arc::clone(self);
        let delegation = self.pace.delegate();

        async move {
            let has_stopped = tokio::select! {
                biased;
                has_stopped = task.wait_until_stopped(tokio::time::Instant::now()) => has_stopped,
                () = task.client().lost() => false,
                () = slots.phases.wait_for(Phase::Finishing) => false,
            };
            if has_stopped {
                // Whatever goes wrong, the other tasks only start a little later.
                tokio::select! {
                    biased;
                    () = task.client().lost() => {}
                    _ = task.vacate() => {}
                    () = slots.stalled() => {}
                }
            }
            drop(delegation);
        }
    }

    fn report(&self, task: &Task, fate: &Fate) {
        task.remember_release();
        if self.stops_when_idle() {
            self.waiting.record(task.short_id(), fate);
        }
        self.summary.lock().record(fate);
        (self.config.on_fate)(task, fate);
    }

    /// Resolves once a worker that's releasing its tasks has waited long enough for an unresponsive backend.
    async fn shutdown_timeout(&self) {
        self.phases.wait_for(Phase::Releasing).await;
        self.stalled().await;
    }
}

/// Lists a task as running until it's dropped.
struct RunningGuard<'a> {
    tasks: &'a watch::Sender<HashSet<String>>,
    task: &'a Task,
}

impl<'a> RunningGuard<'a> {
    fn new(tasks: &'a watch::Sender<HashSet<String>>, task: &'a Task) -> Self {
        tasks.send_if_modified(|tasks| tasks.insert(task.short_id().to_owned()));
        Self { tasks, task }
    }
}

impl Drop for RunningGuard<'_> {
    fn drop(&mut self) {
        self.tasks.send_if_modified(|tasks| tasks.remove(self.task.short_id()));
    }
}
