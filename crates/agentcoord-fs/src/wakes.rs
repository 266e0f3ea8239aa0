//! Wake-ups. A commit notifies the waiters of its own process directly. For those of other processes it writes to a
//! file, and a thread waits for these writes.
//!
//! The file is written after the commit. A watch on the write-ahead log would miss wake-ups, because its write event
//! comes before the commit is visible. The write carries no data; the thread reads from the new events which waiters
//! they concern. It also reads the log at intervals, in case a notification was lost.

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
use crate::layout::wakes_of;
use crate::namespace::Namespace;
use crate::sqlite::reads::{Notifications, Reader};

/// Time between two reads of the log without a notification.
const SAFETY: Duration = Duration::from_secs(1);

/// Delivers wake-ups of one namespace to one process. Its thread starts with the first subscription and ends on drop.
#[derive(Debug)]
pub struct FsWakes {
    namespace: Namespace,
    subscriber: Arc<Subscriber>,
    thread: Mutex<Option<Thread>>,
}

/// The thread. It watches a file until the waker is dropped, and then goes on with the next listener.
#[derive(Debug)]
struct Thread {
    file: PathBuf,
    waker: Waker,
    next: Sender<Listener>,
}

impl FsWakes {
    /// Creates the wake-ups for `sink`. Nothing is delivered before the first subscription.
    #[must_use]
    pub fn new(namespace: &Namespace, sink: WakeSink) -> Self {
        let subscriber = Subscriber::new(namespace.database().file(), sink);
        Self {
            namespace: namespace.clone(),
            subscriber,
            thread: Mutex::default(),
        }
    }

    /// Returns the file that tells of all subscribed channels. Most processes wait only for their own tickets. If they all
    /// watched one file, each handover of a lock would wake the whole queue.
    fn file(&self) -> PathBuf {
        let (files, channels) = (self.namespace.files(), self.subscriber.channels.lock());
        match channels.iter().next() {
            Some(Channel::Client(client)) if channels.len() == 1 => wakes_of(&files.waiters, client),
            _ => files.wakes.clone(),
        }
    }

    /// Reads the position of the log, and starts the thread. Returns where it takes its listeners from.
    fn start(&self) -> Result<Sender<Listener>> {
        let reader = self.namespace.open_reader()?;
        let seen = Csn(reader.bounds()?.1);
        let mut delivery = Delivery {
            reader,
            seen,
            subscriber: Arc::clone(&self.subscriber),
        };
        let (next, listeners) = channel();
        let run = move || listeners.into_iter().for_each(|listener| delivery.run(listener));
        let thread = std::thread::Builder::new().name("agentcoord-wakes".into());
        drop(
            thread
                .spawn(run)
                .map_err(Fault::io("start a thread that watches", self.namespace.directory()))?,
        );
        Ok(next)
    }
}

#[async_trait]
impl Wakes for FsWakes {
    async fn subscribe(&self, channel: &Channel) -> Result<()> {
        // The channel is added first, so that the thread knows it when it starts.
        self.subscriber.channels.lock().insert(channel.clone());
        let mut thread = self.thread.lock();
        let file = self.file();
        if let Some(thread) = thread.as_ref().filter(|thread| thread.file == file) {
            thread.waker.wake();
            return Ok(());
        }
        // The new file must not bring the directory of a purged namespace back.
        self.namespace.database().still_there()?;
        // A full disk has no space for it, and the common file tells the same.
        let (waker, listener) = signals::listen(&file).or_else(|_| signals::listen(&self.namespace.files().wakes))?;
        // The thread reads the log before it waits on a listener, so no commit falls between two of them.
        let next = thread.take().map_or_else(|| self.start(), |thread| Ok(thread.next))?;
        drop(next.send(listener));
        *thread = Some(Thread { file, waker, next });
        Ok(())
    }

    async fn unsubscribe(&self, channel: &Channel) -> Result<()> {
        self.subscriber.channels.lock().remove(channel);
        Ok(())
    }
}

/// State of the thread.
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
            let longest = if self.subscriber.channels.lock().is_empty() {
                None
            } else {
                Some(SAFETY)
            };
            match listener.wait(longest) {
                None => return,
                Some(Noticed::Writes) => {}
                // After a removal the next step reports an error; this thread goes on at intervals.
                Some(Noticed::Removed) => self.subscriber.wake(Wake::Everything),
            }
        }
    }

    /// Delivers the wake-ups of the events since the last read.
    fn deliver(&mut self) {
        let Notifications { csn, topics } = match self.reader.notifications(self.seen) {
            Ok(notifications) => notifications,
            Err(error) => {
                // The next read starts from the same place.
                tracing::debug!(%error, "events could not be read");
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
