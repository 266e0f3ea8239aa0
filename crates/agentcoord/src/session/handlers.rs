//! Tracks the progress of each handler that's running in a session, for the heartbeats to report.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::agent::{HandlerReport, SendHeartbeat};
use agentcoord_core::ids::Token;
use agentcoord_core::time::millis;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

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
}

struct Activity {
    last_progress: Instant,
    busy_until: Option<Instant>,
    open_calls: usize,
    /// The time of the first change since the last heartbeat.
    unreported_since: Option<Instant>,
}

impl Handlers {
    /// Tracks the handler of a claim until the result is dropped.
    pub(crate) fn start(self: &Arc<Self>, token: Token) -> RunningHandler {
        let now = Instant::now();
        let activity = Activity {
            last_progress: now,
            busy_until: None,
            open_calls: 0,
            unreported_since: Some(now),
        };
        self.running.lock().insert(token, activity);
        self.changed.notify_one();

        RunningHandler(Handler {
            all: Arc::clone(self),
            token,
        })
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
    pub(super) fn take_heartbeat(&self) -> SendHeartbeat {
        let now = Instant::now();

        let mut reports = Vec::new();
        for (token, activity) in self.running.lock().iter_mut() {
            activity.unreported_since = None;

            let mut report = HandlerReport::new(*token, millis(now - activity.last_progress));
            report.busy_for = activity.busy_until.map(|until| millis(until - now));
            report.is_waiting = activity.open_calls > 0;
            reports.push(report);
        }
        SendHeartbeat::for_all(reports)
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

    pub(crate) fn record_progress(&self) {
        self.update(|_| {});
    }

    pub(super) fn announce_job(&self, duration: Duration) {
        self.update(|activity| activity.busy_until = Some(Instant::now() + duration));
    }

    pub(super) fn begin_call(self) -> OpenCall {
        self.update(|activity| activity.open_calls += 1);
        OpenCall(self)
    }
}

/// Keeps a handler on the list.
pub(crate) struct RunningHandler(Handler);

impl RunningHandler {
    /// Credits the handler with the calls that `future` makes through any clone of the client.
    pub(crate) fn scope<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.0.clone(), future)
    }
}

impl Drop for RunningHandler {
    fn drop(&mut self) {
        self.0.all.running.lock().remove(&self.0.token);
    }
}

/// A handler counts as waiting while it has one of these.
pub(crate) struct OpenCall(Handler);

impl Drop for OpenCall {
    fn drop(&mut self) {
        self.0
            .update(|activity| activity.open_calls = activity.open_calls.saturating_sub(1));
    }
}
