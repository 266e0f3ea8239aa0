//! The waiters of this process. Commits of this process notify them directly, which is much faster than a file.

use std::collections::HashSet;
use std::fmt;
use std::sync::{Arc, Weak};

use agentcoord_core::engine::{Channel, Wake, WakeSink};
use parking_lot::Mutex;

/// All subscribers of this process. Each agent of a process has its own.
static ALL: Mutex<Vec<Weak<Subscriber>>> = Mutex::new(Vec::new());

/// Device and inode of a database.
type FileId = (u64, u64);

/// The channels to which one client of a database has subscribed.
pub(crate) struct Subscriber {
    database: FileId,
    sink: WakeSink,
    pub(crate) channels: Mutex<HashSet<Channel>>,
}

impl fmt::Debug for Subscriber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscriber")
            .field("channels", &*self.channels.lock())
            .finish_non_exhaustive()
    }
}

impl Subscriber {
    pub(crate) fn new(database: FileId, sink: WakeSink) -> Arc<Self> {
        let subscriber = Arc::new(Self {
            database,
            sink,
            channels: Mutex::default(),
        });
        let mut all = ALL.lock();
        all.retain(|known| known.strong_count() > 0);
        all.push(Arc::downgrade(&subscriber));
        subscriber
    }

    /// Delivers a topic if its channel is subscribed. Returns whether it is.
    pub(crate) fn deliver(&self, topic: &str) -> bool {
        let is_subscribed = Channel::of(topic).is_some_and(|channel| self.channels.lock().contains(&channel));
        if is_subscribed {
            self.wake(Wake::Topic(topic.to_owned()));
        }
        is_subscribed
    }

    pub(crate) fn wake(&self, wake: Wake) {
        (self.sink)(wake);
    }
}

/// Delivers a topic of a commit to the waiters of this process. Returns whether other processes can have waiters too.
pub(super) fn deliver_here(database: FileId, topic: &str) -> bool {
    let all: Vec<_> = ALL.lock().iter().filter_map(Weak::upgrade).collect();
    let here = all
        .iter()
        .filter(|subscriber| subscriber.database == database && subscriber.deliver(topic))
        .count();
    // A client belongs to one process.
    here == 0 || !matches!(Channel::of(topic), Some(Channel::Client(_)))
}
