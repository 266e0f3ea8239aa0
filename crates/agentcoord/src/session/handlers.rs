//! Tracks the progress of each handler that's running in a session, for the heartbeats to report.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::agent::{HandlerReport, Heartbeat, WorkerReport};
use agentcoord_core::ids::Token;
use agentcoord_core::lock::LockPath;
use agentcoord_core::time::millis;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::lease_clock::LeaseClock;
use super::run_log::{RunLog, StartedRun};

/// How long a change waits before it brings the next heartbeat forward. A handler that's done by then costs no request.
const REPORT_DELAY: Duration = Duration::from_secs(1);

tokio::task_local! {
    /// The handler that the current Tokio task is running.
    static CURRENT: Handler;
}

/// A session's running handlers, by the tokens of their claims.
#[derive(Default)]
pub(crate) struct Handlers {
    // Never held across an await.
    running: Mutex<HashMap<Token, Activity>>,
    changed: Notify,
    /// Each of the session's stopping workers has a clone of this.
    stopping: Arc<()>,
    /// Brings the next heartbeat forward without any delay.
    urgent: Notify,
    /// When a worker last started, or a handler last ended. It's `None` unless the session has had a worker.
    last_change: Mutex<Option<Instant>>,
    pub(crate) run_log: Mutex<RunLog>,
}

struct Activity {
    last_progress: Instant,
    busy_until: Option<Instant>,
    /// What the handler is in the middle of, and since when, oldest first.
    marks: Vec<(Mark, Instant)>,
    /// The time of the first change since the last heartbeat.
    unreported_since: Option<Instant>,
    /// Set if a worker is running the handler.
    lease_clock: Option<LeaseClock>,
    /// Set if the run counts towards a tag's recent runs.
    run: Option<StartedRun>,
}

/// Something that a handler is in the middle of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    Step(String),
    /// A write or a wait, with any paths or the semaphore that it's waiting for.
    Call(Vec<LockPath>),
    /// A wait in the limiter with this name, and when it began.
    Limiter(String, Instant),
    /// The handler has locked these paths, or has one of this semaphore's permits.
    Hold(Vec<LockPath>),
}

impl Activity {
    /// Waiting for something that the same handler holds doesn't count, because the part that holds it may be hung.
    fn is_waiting(&self) -> bool {
        let is_own = |path: &LockPath| {
            self.marks
                .iter()
                .any(|(mark, _)| matches!(mark, Mark::Hold(held) if held.iter().any(|held| held.overlaps(path))))
        };
        self.marks
            .iter()
            .any(|(mark, _)| matches!(mark, Mark::Call(wanted) if !wanted.iter().any(is_own)))
    }

    fn oldest_step(&self) -> Option<(String, Instant)> {
        self.marks.iter().find_map(|(mark, since)| match mark {
            Mark::Step(name) => Some((name.clone(), *since)),
            Mark::Call(_) | Mark::Limiter(..) | Mark::Hold(_) => None,
        })
    }

    fn oldest_limiter(&self) -> Option<(&String, Instant)> {
        self.marks.iter().find_map(|(mark, _)| match mark {
            Mark::Limiter(name, since) => Some((name, *since)),
            Mark::Step(_) | Mark::Call(_) | Mark::Hold(_) => None,
        })
    }
}

impl Handlers {
    /// Tracks the handler of a claim until the result is dropped.
    pub(crate) fn start(self: &Arc<Self>, token: Token) -> RunningHandler {
        let now = Instant::now();
        let activity = Activity {
            last_progress: now,
            busy_until: None,
            marks: Vec::new(),
            unreported_since: Some(now),
            lease_clock: None,
            run: None,
        };
        self.running.lock().insert(token, activity);
        self.changed.notify_one();

        RunningHandler(Handler {
            all: Arc::clone(self),
            token,
        })
    }

    /// Adds a worker to the heartbeats. It stays in them after it has ended, to show that nothing is being claimed.
    pub(crate) fn add_worker(&self) {
        *self.last_change.lock() = Some(Instant::now());
    }

    /// Has the heartbeats say that a worker is stopping, until the result is dropped.
    pub(crate) fn report_stopping(&self) -> Arc<()> {
        let is_stopping = Arc::clone(&self.stopping);
        // The process may be killed at any moment, but an idle worker has nothing to lose.
        if !self.running.lock().is_empty() {
            self.urgent.notify_one();
        }
        is_stopping
    }

    pub(crate) fn has_had_worker(&self) -> bool {
        self.last_change.lock().is_some()
    }

    /// Finds the calling handler: the one working on `claim`, or else the one that the current Tokio task is running.
    pub(super) fn find_caller(self: &Arc<Self>, claim: Option<Token>) -> Option<Handler> {
        match claim {
            Some(token) if self.running.lock().contains_key(&token) => Some(Handler {
                all: Arc::clone(self),
                token,
            }),
            _ => CURRENT
                .try_with(Handler::clone)
                .ok()
                .filter(|handler| Arc::ptr_eq(&handler.all, self)),
        }
    }

    /// Waits until there's a change that shouldn't wait for the next regular heartbeat. This is cancel safe.
    pub(super) async fn wait_for_news(&self) {
        tokio::select! {
            () = self.urgent.notified() => {}
            () = self.wait_for_unreported_change() => {}
        }
    }

    async fn wait_for_unreported_change(&self) {
        loop {
            let oldest = self
                .running
                .lock()
                .values()
                .filter_map(|activity| activity.unreported_since)
                .min();
            match oldest {
                Some(since) if since.elapsed() >= REPORT_DELAY => return,
                Some(since) => tokio::time::sleep_until(since + REPORT_DELAY).await,
                None => {
                    self.changed.notified().await;
                    // Otherwise, every short task would wake this thread.
                    tokio::time::sleep(REPORT_DELAY).await;
                }
            }
        }
    }

    /// Builds the next heartbeat, and counts everything as reported. If it fails, the one after it says the same again.
    pub(super) fn take_heartbeat(&self) -> Heartbeat {
        let now = Instant::now();

        let mut reports = Vec::new();
        let mut runs = Vec::new();
        for (token, activity) in self.running.lock().iter_mut() {
            activity.unreported_since = None;

            let mut report = HandlerReport::new(*token, millis(now - activity.last_progress));
            report.busy_for = activity.busy_until.map(|until| millis(until - now));
            report.is_waiting = activity.is_waiting();
            if let Some((name, since)) = activity.oldest_step() {
                report.step = Some(name);
                report.step_for = Some(millis(now - since));
            }
            if let Some((name, since)) = activity.oldest_limiter() {
                report.limiter = Some(name.clone());
                report.limited_for = millis(now - since);
            }
            reports.push(report);
            runs.extend(activity.run.clone());
        }

        let worker = self.report_workers(&reports, now);
        let mut heartbeat = Heartbeat::for_all(reports);
        heartbeat.worker = worker;
        heartbeat.runs = self.run_log.lock().take_report(&runs);
        heartbeat
    }

    pub(super) fn report_workers(&self, handlers: &[HandlerReport], now: Instant) -> Option<WorkerReport> {
        let last_change = (*self.last_change.lock())?;

        let mut report = WorkerReport::default();
        report.is_stopping = Arc::strong_count(&self.stopping) > 1;
        let quiet_times = handlers.iter().map(|handler| handler.quiet_for);
        report.quiet_for = quiet_times.fold(millis(now - last_change), u64::min);
        Some(report)
    }
}

/// Refers to one handler. Once that has ended, nothing is recorded for it.
#[derive(Clone)]
pub(crate) struct Handler {
    all: Arc<Handlers>,
    pub(crate) token: Token,
}

impl Handler {
    /// Records progress, along with another change.
    fn update(&self, change: impl FnOnce(&mut Activity)) {
        if let Some(activity) = self.all.running.lock().get_mut(&self.token) {
            activity.last_progress = Instant::now();
            activity.unreported_since.get_or_insert(activity.last_progress);
            change(activity);
        }
        self.all.changed.notify_one();
    }

    /// Records a saved step or a report of progress. Unlike other calls, those show that its tag's work is advancing.
    pub(crate) fn record_progress(&self) {
        self.update(|activity| {
            if let Some(run) = &activity.run {
                self.all.run_log.lock().record_advance(&run.tag);
            }
        });
    }

    pub(super) fn announce_job(&self, duration: Duration) {
        self.update(|activity| activity.busy_until = Some(Instant::now() + duration));
    }

    pub(super) fn with_lease_clock<T>(&self, use_clock: impl FnOnce(&mut LeaseClock) -> T) -> Option<T> {
        let mut running = self.all.running.lock();
        running.get_mut(&self.token)?.lease_clock.as_mut().map(use_clock)
    }

    pub(crate) fn begin_call(self) -> MarkGuard {
        self.mark(Mark::Call(Vec::new()))
    }

    pub(super) fn mark(self, mark: Mark) -> MarkGuard {
        self.update(|activity| activity.marks.push((mark.clone(), Instant::now())));
        MarkGuard(self, mark)
    }
}

/// Keeps a handler on the list.
pub(crate) struct RunningHandler(Handler);

impl RunningHandler {
    /// Says which task the handler is working on, so that its waits can stop the clock of that task's lease.
    pub(crate) fn set_task(&self, task: &str, run: Option<StartedRun>) {
        let clock = LeaseClock::new(task.to_owned(), self.0.token);
        self.0.update(|activity| {
            activity.lease_clock = Some(clock);
            activity.run = run;
        });
    }

    /// Returns for how long its waits have stopped that clock.
    pub(crate) fn time_stopped(&self) -> Duration {
        self.0
            .with_lease_clock(|clock| clock.time_stopped())
            .unwrap_or_default()
    }

    pub(crate) fn running_step(&self) -> Option<String> {
        let (name, _) = self.0.all.running.lock().get(&self.0.token)?.oldest_step()?;
        Some(name)
    }

    /// Credits the handler with the calls that `future` makes through any clone of the client.
    pub(crate) fn scope<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.0.clone(), future)
    }
}

impl Drop for RunningHandler {
    fn drop(&mut self) {
        if let Some(last_change) = self.0.all.last_change.lock().as_mut() {
            *last_change = Instant::now();
        }
        self.0.all.running.lock().remove(&self.0.token);
    }
}

/// Removes a [`Mark`] when it's dropped, which counts as progress.
pub(crate) struct MarkGuard(Handler, Mark);

impl fmt::Debug for MarkGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.1.fmt(f)
    }
}

impl Drop for MarkGuard {
    fn drop(&mut self) {
        self.0.update(|activity| {
            if let Some(index) = activity.marks.iter().position(|(mark, _)| *mark == self.1) {
                activity.marks.remove(index);
            }
        });
    }
}
