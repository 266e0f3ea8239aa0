//! A link to the active backend, which all the sessions that use one workspace from one runtime share.

use std::sync::{Arc, Weak};
use std::time::Instant;

use agentcoord_core::engine::Channel;
use agentcoord_core::ids::Id;
use agentcoord_core::{Error, Result, boxed};
use agentcoord_system::fork::PerProcess;
use agentcoord_system::polling::keep_polling;
use parking_lot::Mutex;
use tokio::runtime::{self, Handle};
use tokio::sync::Mutex as AsyncMutex;

use super::background::Background;
use super::progress::Progress;
use super::schedule_checks::NextCheck;
use super::task_watch::SharedFollower;
use crate::backend::engine::notifications::Notifications;
use crate::backend::engine::{ActiveEngine, Opened};

/// The threads, files and sockets behind a connection. Its sockets only work while the runtime that opened them runs.
pub(super) struct Link {
    pub(super) engine: ActiveEngine,
    pub(super) notifications: Notifications,
    /// The open backend. It's replaced when the epoch or the underlying connection changes.
    pub(super) opened: AsyncMutex<Option<Arc<Opened>>>,
    /// When the backend last turned out to be unreachable as it was being opened, and why.
    pub(super) last_outage: Mutex<Option<(Instant, String)>>,
    /// Shared with its siblings, which send its cancellations.
    pub(super) progress: Progress,
    /// Held while the first write is being prepared. It's fair, so concurrent writes keep their order.
    pub(super) first_write: AsyncMutex<()>,
    pub(super) task_follower: SharedFollower,
    pub(super) next_schedule_check: NextCheck,
    /// The clients that are gone, but whose tickets are still subscribed.
    pub(super) departed: Mutex<Vec<Id>>,
    /// `None` until the first session has opened.
    upkeep: Mutex<Option<WeakUpkeep>>,
}

/// The thread that keeps a link's sessions alive, and that thread's own link.
pub(crate) struct Upkeep {
    pub(super) thread: Arc<Background>,
    pub(super) link: Arc<Link>,
}

/// Refers to an [`Upkeep`] for as long as it has a session.
pub(crate) type WeakUpkeep = Weak<Upkeep>;

impl Link {
    pub(super) fn new(engine: ActiveEngine, notifications: Notifications) -> Arc<Self> {
        Self::with_progress(engine, notifications, Progress::default())
    }

    fn with_progress(engine: ActiveEngine, notifications: Notifications, progress: Progress) -> Arc<Self> {
        Arc::new(Self {
            engine,
            notifications,
            opened: AsyncMutex::default(),
            last_outage: Mutex::default(),
            progress,
            first_write: AsyncMutex::default(),
            task_follower: SharedFollower::default(),
            next_schedule_check: NextCheck::default(),
            departed: Mutex::default(),
            upkeep: Mutex::default(),
        })
    }

    /// Returns the current runtime's link to the same workspace with the same configuration, creating it if needed.
    pub(super) fn shared(engine: ActiveEngine) -> Arc<Self> {
        type Entry = (runtime::Id, Weak<Link>);
        static LINKS: PerProcess<Mutex<Vec<Entry>>> = PerProcess::new();

        let runtime = Handle::current().id();
        let mut links = LINKS.get_or_init(Mutex::default).lock();
        links.retain(|(_, link)| link.strong_count() > 0);

        let existing = links
            .iter()
            .filter(|(owner, _)| *owner == runtime)
            .filter_map(|(_, link)| link.upgrade())
            .find(|link| !link.is_retired() && link.engine.host().can_replace(engine.host()));
        if let Some(link) = existing {
            return link;
        }

        let link = Self::new(engine, Notifications::default());
        links.push((runtime, Arc::downgrade(&link)));
        link
    }

    /// Returns whether all its sessions have ended. The workspace's files may have been replaced since.
    fn is_retired(&self) -> bool {
        self.upkeep
            .lock()
            .as_ref()
            .is_some_and(|upkeep| upkeep.strong_count() == 0)
    }

    /// Creates a link to the same workspace, for use on another runtime.
    pub(super) fn sibling(&self) -> Arc<Self> {
        Self::with_progress(self.engine.clone(), self.notifications.clone(), self.progress.clone())
    }

    /// Reads or changes the open backend, once nobody is in the middle of opening one.
    pub(super) async fn with_opened<T: Send + 'static>(
        self: &Arc<Self>,
        access: impl FnOnce(&mut Option<Arc<Opened>>) -> T + Send + 'static,
    ) -> T {
        let link = Arc::clone(self);
        keep_polling(async move { access(&mut *link.opened.lock().await) }).await
    }

    /// Reports the reply to a mutation.
    pub(super) fn report_reply(&self, opened: &Opened, verb: &str) {
        self.progress.record_reply(opened);
        self.progress.record_write();
        self.engine.report_reply(opened, verb);
    }

    /// Reports a failed call that began at `started`.
    pub(super) fn report_failure(&self, opened: &Opened, error: &Error, started: Instant) {
        self.progress.record_failure();
        self.engine
            .report_failure(opened, error, self.progress.quiet_since(started));
    }

    pub(super) fn weak_upkeep(&self) -> WeakUpkeep {
        self.upkeep.lock().clone().unwrap_or_default()
    }

    /// Returns the thread that keeps this link's sessions alive, and whether this call started it.
    pub(super) fn ensure_upkeep(&self) -> Result<(Arc<Upkeep>, bool)> {
        let mut current = self.upkeep.lock();
        if let Some(upkeep) = current.as_ref().and_then(Weak::upgrade) {
            return Ok((upkeep, false));
        }

        let upkeep = Arc::new(Upkeep {
            thread: Arc::new(Background::start()?),
            link: self.sibling(),
        });
        *current = Some(Arc::downgrade(&upkeep));
        Ok((upkeep, true))
    }

    /// Unsubscribes from the tickets of the clients that are gone, so that subscriptions don't pile up.
    #[boxed]
    pub(super) async fn unsubscribe_departed<'a>(&'a self, opened: &'a Opened) {
        let departed = std::mem::take(&mut *self.departed.lock());
        for client in departed {
            // A failure means that the backend will be reopened, which ends every subscription.
            if opened.wakes.unsubscribe(&Channel::Client(client)).await.is_err() {
                return;
            }
        }
    }
}
