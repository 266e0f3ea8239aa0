//! Delivers wake-ups from the backend to this process's waiting tasks.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use agentcoord_core::engine::{Channel, Wake, WakeSink};
use agentcoord_core::ids::{Epoch, Id};
use agentcoord_fs::FsWakes;
use parking_lot::Mutex;
use tokio::sync::watch;

/// This process's waiting tasks, by topic (a ticket, or `approval/<key>`). Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notifications {
    // Backends deliver here from any thread. The lock is never held across an await.
    topics: Arc<Mutex<HashMap<String, Waiting>>>,
    /// Shared by all of this process's connections, because it needs a thread. Redis sends wake-ups over each
    /// connection instead.
    sqlite: Arc<Mutex<Option<SqliteWakes>>>,
    possible_losses: Arc<AtomicU64>,
}

/// The source of SQLite wake-ups for an epoch.
type SqliteWakes = (Epoch, Weak<FsWakes>);

#[derive(Debug, Default)]
struct Waiting {
    wake_ups: watch::Sender<()>,
    listeners: usize,
}

/// A registered interest in a topic. Dropping it unregisters it.
#[derive(Debug)]
pub(crate) struct Interest {
    topic: String,
    wake_ups: watch::Receiver<()>,
    notifications: Notifications,
}

impl Notifications {
    pub(crate) fn sink(&self) -> WakeSink {
        // Share only the topics, or the source would keep itself alive.
        let topics = Self {
            topics: Arc::clone(&self.topics),
            sqlite: Arc::default(),
            possible_losses: Arc::clone(&self.possible_losses),
        };
        Arc::new(move |wake| topics.deliver(&wake))
    }

    /// Returns the source of SQLite wake-ups for an epoch, reusing the open one or creating one that delivers here.
    pub(crate) fn sqlite_wakes(&self, epoch: Epoch, open: impl FnOnce(WakeSink) -> FsWakes) -> Arc<FsWakes> {
        let mut cached = self.sqlite.lock();
        let current = cached.as_ref().filter(|(cached_epoch, _)| *cached_epoch == epoch);
        if let Some(wakes) = current.and_then(|(_, wakes)| wakes.upgrade()) {
            return wakes;
        }

        let wakes = Arc::new(open(self.sink()));
        *cached = Some((epoch, Arc::downgrade(&wakes)));
        wakes
    }

    /// Registers an interest in a topic. No wake-up after this call is missed.
    pub(crate) fn subscribe(&self, topic: &str) -> Interest {
        let mut topics = self.topics.lock();
        let waiting = topics.entry(topic.to_owned()).or_default();
        waiting.listeners += 1;

        Interest {
            topic: topic.to_owned(),
            wake_ups: waiting.wake_ups.subscribe(),
            notifications: self.clone(),
        }
    }

    /// Wakes the tasks that are waiting for one client's tickets.
    pub(crate) fn wake_client(&self, client: &Id) {
        let channel = Some(Channel::Client(client.clone()));

        for (topic, waiting) in self.topics.lock().iter() {
            if Channel::from_topic(topic) == channel {
                waiting.notify();
            }
        }
    }

    /// Counts what may have ended a claim: wake-ups, failed calls, and requests such as a cancellation.
    pub(crate) fn count_possible_losses(&self) -> u64 {
        self.possible_losses.load(Ordering::SeqCst)
    }

    pub(crate) fn record_possible_loss(&self) {
        self.possible_losses.fetch_add(1, Ordering::SeqCst);
    }

    fn deliver(&self, wake: &Wake) {
        // The wake-ups of a task's followers say nothing about this process's claims.
        let channel = match wake {
            Wake::Topic(topic) => Channel::from_topic(topic),
            Wake::Everything => None,
        };
        if !matches!(channel, Some(Channel::TaskEnded(_) | Channel::TaskChanged(_))) {
            self.record_possible_loss();
        }

        let topics = self.topics.lock();
        match wake {
            Wake::Topic(topic) => {
                if let Some(waiting) = topics.get(topic) {
                    waiting.notify();
                }
            }
            Wake::Everything => topics.values().for_each(Waiting::notify),
        }
    }
}

impl Waiting {
    fn notify(&self) {
        self.wake_ups.send_replace(());
    }
}

impl Interest {
    /// Returns whether this is the only interest in its topic in this process.
    pub(crate) fn is_only_listener(&self) -> bool {
        let topics = self.notifications.topics.lock();
        topics.get(&self.topic).is_none_or(|waiting| waiting.listeners == 1)
    }

    /// Waits for a wake-up that this interest hasn't seen yet.
    pub(crate) async fn changed(&mut self) {
        // The sender lasts as long as its topic has a listener.
        self.wake_ups.changed().await.ok();
    }
}

impl Drop for Interest {
    fn drop(&mut self) {
        let mut topics = self.notifications.topics.lock();
        if let Some(waiting) = topics.get_mut(&self.topic) {
            waiting.listeners -= 1;
            if waiting.listeners == 0 {
                topics.remove(&self.topic);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn each_listener_sees_a_wake_up_once_whether_or_not_it_was_waiting() {
        let notifications = Notifications::default();
        let [mut waiting, busy @ ..] = [(); 3].map(|()| notifications.subscribe("thread/1"));

        let mut wait = Box::pin(waiting.changed());
        assert_eq!(wait.as_mut().now_or_never(), None);
        notifications.deliver(&Wake::Topic("thread/1".to_owned()));
        assert_eq!(wait.now_or_never(), Some(()));
        assert_eq!(waiting.changed().now_or_never(), None);

        for mut interest in busy {
            assert_eq!(interest.changed().now_or_never(), Some(()));
            assert_eq!(interest.changed().now_or_never(), None);
        }
    }
}
