//! The one task that runs commands for the server.
//!
//! It renders each view once for all the pages that show it, and only for as long as a page does.

use std::cell::Cell;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use agentcoord::backend::Connection;
use agentcoord_views::audit::log::log_decision;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::feed::EventLog;
use agentcoord_views::operations::inbox::read_inbox;
use agentcoord_views::output::text;
use agentcoord_views::panes::actions::Access;
use futures_util::{StreamExt, stream};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Interval, MissedTickBehavior};

use crate::actions::{ActionForm, ActionOutcome, run_action};
use crate::content::ContentLoader;
use crate::histories::Histories;
use crate::html::layout::{Content, Frame};
use crate::menu::UnusedTabs;
use crate::metrics::read_metrics;
use crate::monitor::Observed;
use crate::review::LandRun;
use crate::view::{View, ViewParams};

/// The longest time between two refreshes. Relative times go stale and agents hang without any event.
const MAX_REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// The time between two refreshes of a view that [follows the clock](View::follows_the_clock).
const CLOCK_REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// How long to keep the content of a view that no page is showing. A page may come back for it during an outage.
const IDLE_VIEW_TTL: Duration = Duration::from_secs(600);

/// A search that takes longer than this only runs again at [`MAX_REFRESH_INTERVAL`], or it would hold up other pages.
const SLOW_SEARCH: Duration = Duration::from_millis(100);

/// A request from the HTTP server.
pub(crate) enum Request {
    /// Follow what a view shows, now and after each change.
    Subscribe {
        view: View,
        params: ViewParams,
        reply: oneshot::Sender<watch::Receiver<RenderedView>>,
    },
    /// Run an action on the row that a view shows.
    RunAction {
        view: View,
        form: ActionForm,
        reply: oneshot::Sender<ActionOutcome>,
    },
    /// Read the metrics for Prometheus.
    ReadMetrics {
        reply: oneshot::Sender<Result<String, CliError>>,
    },
    /// Record in the audit log that a sign-in code was used twice.
    AuditReplayedCode { reply: oneshot::Sender<()> },
}

type SubmittedAction = (View, ActionForm, oneshot::Sender<ActionOutcome>);
type FinishedAction = (ActionOutcome, oneshot::Sender<ActionOutcome>);

/// One version of a view.
#[derive(Clone, Default)]
pub(crate) struct RenderedView {
    pub(crate) html: String,
    /// A hash of the HTML.
    pub(crate) etag: String,
    /// The last content that could be loaded. It stays on the page while the backend is unavailable.
    content: Content,
    /// The last known number of things that need a person.
    need_count: usize,
}

/// A view that a page has asked for.
struct CachedView {
    view: View,
    params: ViewParams,
    rendered: watch::Sender<RenderedView>,
    last_requested: Instant,
    /// How long its latest refresh took.
    cost: Cell<Duration>,
}

impl CachedView {
    fn is_slow_search(&self) -> bool {
        self.params.filters_tasks() && self.cost.get() > SLOW_SEARCH
    }

    /// Whether a page is waiting for this view to change, or asked for it a moment ago.
    fn is_watched(&self) -> bool {
        self.rendered.receiver_count() > 0 || self.last_requested.elapsed() < MAX_REFRESH_INTERVAL
    }
}

pub(crate) struct Renderer<'a> {
    context: &'a Context,
    log: watch::Receiver<EventLog>,
    observed: watch::Receiver<Observed>,
    access: Access,
    views: Vec<CachedView>,
    histories: Histories,
    unused_tabs: UnusedTabs,
}

impl<'a> Renderer<'a> {
    pub(crate) fn new(
        context: &'a Context,
        log: watch::Receiver<EventLog>,
        observed: watch::Receiver<Observed>,
        access: Access,
    ) -> Self {
        Self {
            context,
            log,
            observed,
            access,
            views: Vec::new(),
            histories: Histories::default(),
            unused_tabs: UnusedTabs::new(),
        }
    }

    /// Handles requests, and refreshes the watched views after every change, until the server stops.
    pub(crate) async fn run(self, requests: mpsc::Receiver<Request>, land: LandRun) {
        let (actions, submitted) = mpsc::unbounded_channel();
        let (finisher, finished) = mpsc::unbounded_channel();
        let running = run_actions(self.context, self.access, land, submitted, finisher);

        tokio::select! {
            () = self.render_views(requests, actions, finished) => {}
            () = running => {}
        }
    }

    async fn render_views(
        mut self,
        mut requests: mpsc::Receiver<Request>,
        actions: mpsc::UnboundedSender<SubmittedAction>,
        mut finished: mpsc::UnboundedReceiver<FinishedAction>,
    ) {
        let mut stale = new_timer(MAX_REFRESH_INTERVAL);
        let mut clock = new_timer(CLOCK_REFRESH_INTERVAL);

        loop {
            tokio::select! {
                request = requests.recv() => match request {
                    Some(request) => self.handle_request(request, &actions).await,
                    None => return,
                },
                Some((outcome, reply)) = finished.recv() => {
                    // Refresh first, so that the page shows the change together with the outcome.
                    self.refresh_watched_views(|_| true).await;
                    send_reply(reply, outcome);
                }
                Ok(()) = self.log.changed() => {
                    self.refresh_watched_views(|cached| !cached.is_slow_search()).await;
                    clock.reset();
                }
                _ = clock.tick() => {
                    let is_due = |cached: &CachedView| cached.view.follows_the_clock() && !cached.is_slow_search();
                    self.refresh_watched_views(is_due).await;
                    clock.reset();
                }
                _ = stale.tick() => {
                    self.views.retain(|cached| cached.is_watched() || cached.last_requested.elapsed() < IDLE_VIEW_TTL);
                    self.histories.drop_unused();
                    self.refresh_watched_views(|_| true).await;
                }
            }
        }
    }

    async fn handle_request(&mut self, request: Request, actions: &mpsc::UnboundedSender<SubmittedAction>) {
        match request {
            Request::Subscribe { view, params, reply } => send_reply(reply, self.subscribe(view, params).await),
            // The receiver lives as long as this loop.
            Request::RunAction { view, form, reply } => drop(actions.send((view, form, reply))),
            Request::ReadMetrics { reply } => send_reply(reply, read_metrics(self.context, &self.observed).await),
            Request::AuditReplayedCode { reply } => {
                self.audit_replayed_code().await;
                send_reply(reply, ());
            }
        }
    }

    async fn subscribe(&mut self, view: View, params: ViewParams) -> watch::Receiver<RenderedView> {
        let existing = self
            .views
            .iter()
            .position(|cached| cached.view == view && cached.params == params);

        // A watched view is refreshed after every change, so it's already up to date.
        let is_fresh = existing.is_some_and(|index| self.views[index].is_watched());

        let index = existing.unwrap_or_else(|| {
            self.views.push(CachedView {
                view,
                params,
                rendered: watch::Sender::new(RenderedView::default()),
                last_requested: Instant::now(),
                cost: Cell::default(),
            });
            self.views.len() - 1
        });
        self.views[index].last_requested = Instant::now();

        let cached = &self.views[index];
        let receiver = cached.rendered.subscribe();
        if !is_fresh {
            self.refresh_views(&[cached]).await;
        }
        receiver
    }

    async fn refresh_watched_views(&self, is_due: fn(&CachedView) -> bool) {
        let views = self.views.iter();
        let watched: Vec<&CachedView> = views.filter(|cached| cached.is_watched() && is_due(cached)).collect();

        if !watched.is_empty() {
            self.refresh_views(&watched).await;
        }
    }

    async fn refresh_views(&self, views: &[&CachedView]) {
        // Every view needs the inbox, because the menu shows how many things are in it.
        let inbox = read_inbox(self.context).await;
        let log = self.log.borrow().clone();
        if inbox.is_ok() {
            let has_groups = self.observed.borrow().queue.has_groups();
            // If this fails, so will the view itself.
            drop(self.unused_tabs.update(self.context, &log, has_groups).await);
        }
        let loader = ContentLoader {
            observed: &self.observed,
            context: self.context,
            access: self.access,
            inbox: &inbox,
            log: &log,
            histories: &self.histories,
        };

        for cached in views {
            let started = Instant::now();
            let next = render_view(&loader, cached, &self.unused_tabs.list()).await;
            cached.cost.set(started.elapsed());

            // Only wake the waiting pages if they'd see a difference.
            cached.rendered.send_if_modified(|current| {
                let has_changed = current.etag != next.etag;
                *current = next;
                has_changed
            });
        }
    }

    async fn audit_replayed_code(&self) {
        let subject = "sign-in to agentcoord serve".to_owned();
        let reason = "a one-time address was used twice".to_owned();

        // The sign-in is refused whether or not the entry can be written.
        drop(log_decision(self.context, "security".to_owned(), subject, reason).await);
    }
}

/// Runs actions side by side, and apart from the rendering. One that waits for a check can take many minutes.
async fn run_actions(
    context: &Context,
    access: Access,
    land: LandRun,
    mut submitted: mpsc::UnboundedReceiver<SubmittedAction>,
    finished: mpsc::UnboundedSender<FinishedAction>,
) {
    let finished = &finished;
    let actions = stream::poll_fn(|context| submitted.poll_recv(context));
    let run = |(view, form, reply): SubmittedAction| async move {
        let outcome = run_action(context, access, land, &view, &form).await;
        // The receiver only goes away when the server stops.
        drop(finished.send((outcome, reply)));
    };
    actions.for_each_concurrent(None, run).await;
}

/// Renders the next version of a view. Whatever can't be loaded is taken from the previous version.
async fn render_view(loader: &ContentLoader<'_>, cached: &CachedView, unused_tabs: &[View]) -> RenderedView {
    let context = loader.context;
    let (content, warning) = match loader.load(&cached.view, &cached.params).await {
        Ok(content) => (content, context.fallback_warning().await),
        Err(error) => (cached.rendered.borrow().content.clone(), Some(text::error(&error))),
    };
    let need_count = match loader.inbox {
        Ok(inbox) => inbox.len(),
        Err(_) => cached.rendered.borrow().need_count,
    };

    // The server only starts once it has a connection.
    let namespace = context.connection().await.ok().and_then(Connection::chosen_namespace);
    let directory = context
        .settings()
        .root
        .file_name()
        .unwrap_or_default()
        .to_string_lossy();
    let frame = Frame {
        view: &cached.view,
        params: &cached.params,
        repository: namespace.unwrap_or(&directory),
        unused_tabs,
        is_read_only: loader.access == Access::ReadOnly,
        need_count,
        warning: warning.as_deref(),
    };
    let html = frame.render(&content).into_string();

    RenderedView {
        etag: compute_etag(&html),
        html,
        content,
        need_count,
    }
}

fn new_timer(period: Duration) -> Interval {
    let mut timer = tokio::time::interval(period);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    timer
}

fn compute_etag(html: &str) -> String {
    let mut hasher = DefaultHasher::new();
    html.hash(&mut hasher);
    format!("{:x}", hasher.finish())
}

fn send_reply<T>(reply: oneshot::Sender<T>, value: T) {
    // This only fails if the browser has given up on its request.
    drop(reply.send(value));
}
