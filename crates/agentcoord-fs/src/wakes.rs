//! Wakes up waiters. A commit notifies the waiters in its own process directly. To reach other processes it writes to a
//! file, which a thread in each of them watches.
//!
//! The file is written after the commit. Watching the write-ahead log instead would miss wake-ups, because its write
//! event fires before the commit is visible. The write carries no data, so the thread reads the new events to find out
//! which waiters they affect. It also polls the log, in case a notification was lost.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_core::engine::{Channel, Wake, WakeSink, Wakes};
use agentcoord_core::ids::Csn;
use agentcoord_system::watch::{Listener, Noticed, Waker};
use async_trait::async_trait;
use parking_lot::Mutex;

use crate::error::Fault;
use crate::ipc::signals;
use crate::ipc::subscriber::Subscriber;
use crate::layout::client_wake_file;
use crate::namespace::Namespace;
use crate::sqlite::reads::{Notifications, Reader};

/// How long to wait for a notification before reading the log anyway.
const FALLBACK_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Delivers a namespace's wake-ups to one process. Its thread starts with the first subscription, and stops on drop.
#[derive(Debug)]
pub struct FsWakes {
    namespace: Namespace,
    subscriber: Arc<Subscriber>,
    thread: Mutex<Option<Thread>>,
}

/// A handle to the thread, which watches a file until the waker is dropped and then moves on to the next listener.
#[derive(Debug)]
struct Thread {
    file: PathBuf,
    waker: Waker,
    listeners: Sender<Listener>,
}

impl FsWakes {
    /// Prepares to deliver wake-ups to `sink`. Nothing is delivered until the first subscription.
    #[must_use]
    pub fn new(namespace: &Namespace, sink: WakeSink) -> Self {
        let subscriber = Subscriber::new(namespace.database().file_id(), sink);
        Self {
            namespace: namespace.clone(),
            subscriber,
            thread: Mutex::default(),
        }
    }

    /// Returns the file that covers all the subscribed channels. Most processes only wait for their own tickets, and if
    /// they all watched the same file, every lock handover would wake the whole queue.
    fn file_to_watch(&self) -> PathBuf {
        let files = self.namespace.files();
        let channels = self.subscriber.channels.lock();

        match channels.iter().next() {
            Some(Channel::Client(client)) if channels.len() == 1 => client_wake_file(&files.waiters, client),
            _ => files.wakes.clone(),
        }
    }

    /// Reads the log's current position, and starts the thread. Returns the sender that passes it listeners.
    fn start_thread(&self) -> Result<Sender<Listener>> {
        let reader = self.namespace.open_reader()?;
        let (_, last) = reader.event_bounds()?;
        let mut delivery = Delivery {
            reader,
            seen: Csn(last),
            subscriber: Arc::clone(&self.subscriber),
        };

        let (sender, listeners) = channel();
        std::thread::Builder::new()
            .name("agentcoord-wakes".into())
            .spawn(move || listeners.into_iter().for_each(|listener| delivery.run(listener)))
            .map_err(Fault::io("start a thread to watch", self.namespace.directory()))?;
        Ok(sender)
    }
}

#[async_trait]
impl Wakes for FsWakes {
    async fn subscribe(&self, channel: &Channel) -> Result<()> {
        // Add the channel first, so that the thread sees it when it starts.
        self.subscriber.channels.lock().insert(channel.clone());

        let mut thread = self.thread.lock();
        let file = self.file_to_watch();
        if let Some(thread) = thread.as_ref().filter(|thread| thread.file == file) {
            thread.waker.wake();
            return Ok(());
        }

        // Creating the new file must not recreate a purged namespace's directory.
        self.namespace.database().check_not_replaced()?;
        // If the disk is too full to create it, fall back to the shared file, which gets the same notifications.
        let (waker, listener) = signals::listen(&file).or_else(|_| signals::listen(&self.namespace.files().wakes))?;

        // The thread reads the log before it waits on a listener, so it can't miss a commit while switching.
        let listeners = match thread.take() {
            Some(thread) => thread.listeners,
            None => self.start_thread()?,
        };
        drop(listeners.send(listener));
        *thread = Some(Thread { file, waker, listeners });
        Ok(())
    }

    async fn unsubscribe(&self, channel: &Channel) -> Result<()> {
        self.subscriber.channels.lock().remove(channel);
        Ok(())
    }
}

/// The thread's state.
struct Delivery {
    reader: Reader,
    /// The last event that was read.
    seen: Csn,
    subscriber: Arc<Subscriber>,
}

impl Delivery {
    fn run(&mut self, mut listener: Listener) {
        loop {
            self.deliver();

            // Without a subscription, a lost notification does no harm.
            let timeout = if self.subscriber.channels.lock().is_empty() {
                None
            } else {
                Some(FALLBACK_POLL_INTERVAL)
            };
            match listener.wait(timeout) {
                None => return,
                Some(Noticed::Writes) => {}
                // If the file was removed, the next transaction reports an error. This thread falls back to polling.
                Some(Noticed::Removed) => self.subscriber.wake(Wake::Everything),
            }
        }
    }

    /// Delivers wake-ups for the events since the last read.
    fn deliver(&mut self) {
        let Notifications { csn, topics } = match self.reader.notifications(self.seen) {
            Ok(notifications) => notifications,
            Err(error) => {
                // The next read will retry from the same position.
                tracing::debug!(%error, "could not read the event log");
                return;
            }
        };
        self.seen = csn;

        let Some(topics) = topics else {
            return self.subscriber.wake(Wake::Everything);
        };
        for topic in topics {
            self.subscriber.deliver(&topic);
        }
    }
}
