//! The waiters in this process. Its own commits notify them directly, which is much faster than going through a file.

use std::collections::HashSet;
use std::fmt;
use std::sync::{Arc, Weak};

use agentcoord_core::engine::{Channel, Wake, WakeSink};
use agentcoord_system::files::FileId;
use agentcoord_system::fork::PerProcess;
use parking_lot::{Mutex, MutexGuard};

/// Locks the list of all subscribers in this process, one per agent.
fn subscribers() -> MutexGuard<'static, Vec<Weak<Subscriber>>> {
    static ALL: PerProcess<Mutex<Vec<Weak<Subscriber>>>> = PerProcess::new();
    ALL.get_or_init(Mutex::default).lock()
}

/// The channels that one database client has subscribed to.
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

        let mut all = subscribers();
        all.retain(|known| known.strong_count() > 0);
        all.push(Arc::downgrade(&subscriber));
        subscriber
    }

    /// Delivers a topic if the client has subscribed to its channel, and returns whether it has.
    pub(crate) fn deliver(&self, topic: &str) -> bool {
        let is_subscribed = Channel::from_topic(topic).is_some_and(|channel| self.channels.lock().contains(&channel));
        if is_subscribed {
            self.wake(Wake::Topic(topic.to_owned()));
        }
        is_subscribed
    }

    pub(crate) fn wake(&self, wake: Wake) {
        (self.sink)(wake);
    }
}

/// Delivers one of a commit's topics to the waiters in this process. Returns whether any of them has subscribed to
/// it.
pub(super) fn deliver_locally(database: FileId, topic: &str) -> bool {
    let all: Vec<_> = subscribers().iter().filter_map(Weak::upgrade).collect();
    let mut is_delivered = false;
    for subscriber in all.iter().filter(|subscriber| subscriber.database == database) {
        is_delivered |= subscriber.deliver(topic);
    }
    is_delivered
}
