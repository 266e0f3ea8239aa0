//! Lists a client's streams that have something to send.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::buffer::Buffer;

/// One run's part of a stream, on its way to the backend.
pub(crate) struct Outgoing {
    /// The task's short ID.
    pub(crate) task: String,
    pub(crate) buffer: Mutex<Buffer>,
    is_in_outbox: AtomicBool,
}

impl Outgoing {
    pub(crate) fn new(task: &str, buffer: Buffer) -> Self {
        Self {
            task: task.to_owned(),
            buffer: Mutex::new(buffer),
            is_in_outbox: AtomicBool::new(false),
        }
    }
}

/// This holds `None` while no job is emptying it.
#[derive(Debug, Default)]
pub(crate) struct Outbox(Mutex<Option<Vec<Weak<Outgoing>>>>);

impl Outbox {
    /// Adds a stream, if it has anything to send. Calls `start_job` if there's no job, which says whether it has
    /// started.
    pub(crate) fn add(&self, stream: &Arc<Outgoing>, start_job: impl FnOnce() -> bool) {
        if stream.buffer.lock().is_stored() || stream.is_in_outbox.swap(true, Ordering::AcqRel) {
            return;
        }

        let mut outbox = self.0.lock();
        if outbox.is_some() || start_job() {
            outbox.get_or_insert_default().push(Arc::downgrade(stream));
        }
    }

    /// Takes the streams. If there are none, the job has to exit.
    pub(crate) fn take(&self) -> Option<Vec<Arc<Outgoing>>> {
        let mut outbox = self.0.lock();
        let streams = outbox.take().filter(|streams| !streams.is_empty())?;
        *outbox = Some(Vec::new());

        let streams: Vec<_> = streams.iter().filter_map(Weak::upgrade).collect();
        for stream in &streams {
            stream.is_in_outbox.store(false, Ordering::Release);
        }
        Some(streams)
    }
}
