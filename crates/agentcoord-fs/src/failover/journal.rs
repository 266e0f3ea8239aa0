//! A journal of the requests that this process sent to Redis, and the events that Redis returned. Each reply is
//! journaled on this host before the process acts on it.
//!
//! Each process writes to its own slot, which it holds with a file lock, so an unlocked slot means that its process has
//! exited. A slot alternates between two files, so that one can be emptied once the replica has its records. The
//! journal makes no decisions about state. A failover reads all the slots, and applies the events that pick up where
//! the replica left off.

mod records;
mod slot;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{Ordering, fence};

use agentcoord_core::ids::{Csn, Epoch, Id, RequestNo};
use agentcoord_core::mode::ModeEngine;
use agentcoord_core::op::Blob;
use agentcoord_core::replica::{Logged, WithLog};
use agentcoord_core::{Error, Result};
use parking_lot::Mutex;

pub use self::records::InDoubtRequest;
use self::records::{Answered, Record};
use self::slot::Slot;
use crate::ipc::watermarks::{Watermark, Watermarks};
use crate::namespace::Namespace;

/// A journal only grows beyond this many bytes if no process is updating the replica.
const MAX_JOURNAL_BYTES: u64 = 8 << 20;

/// The journal of one process. Clones share it.
#[derive(Clone, Debug)]
pub struct Journal {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    namespace: Namespace,
    watermarks: Watermarks,
    // A blocking mutex is fine here: appends are short, and it's never held across an await.
    writer: Mutex<WriterState>,
}

#[derive(Debug)]
struct WriterState {
    slot: Slot,
    epoch: Epoch,
    /// Every event up to this one is in a journal or in the replica.
    known: Csn,
    /// Events that arrived before their predecessors, keyed by the number of the event they follow.
    buffered: BTreeMap<Csn, Vec<Logged>>,
}

/// The result of [`Journal::record_reply`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordOutcome {
    /// The events are stored on this host, along with all earlier ones.
    Stored,
    /// The events are held in memory, because earlier ones are missing, starting at this number. Another reply or a
    /// read will supply them.
    OutOfOrder(Csn),
    /// The events belong to a past epoch.
    StaleEpoch,
}

/// The slot of a process that has exited.
#[derive(Debug)]
pub struct OrphanedSlot {
    slot: Slot,
    epoch: Epoch,
}

impl OrphanedSlot {
    /// Returns the requests in this epoch that the process never got a reply to.
    #[must_use]
    pub fn in_doubt_requests(&self) -> Vec<InDoubtRequest> {
        self.slot.in_doubt(self.epoch)
    }

    /// Records that these requests have been resolved, and that the log had reached `csn` by then.
    ///
    /// # Errors
    /// `Unavailable`, in which case the requests will be found again.
    pub fn mark_resolved(&mut self, in_doubt: &[InDoubtRequest], csn: Csn) -> Result<()> {
        self.slot.resolve(self.epoch, in_doubt, csn)
    }

    /// Removes records that belong to earlier epochs or are already in the replica.
    pub fn prune(mut self, replica: Csn) {
        self.slot.truncate_before(self.epoch);
        self.slot.truncate_replicated(replica);
    }
}

impl Journal {
    /// Opens a journal in a free slot.
    pub fn open(namespace: &Namespace) -> Result<Self> {
        let files = namespace.files();
        let watermarks = Watermarks::open(&files.watermarks)?;
        let slot = Slot::lock_first_free(files)?;

        let writer = WriterState {
            slot,
            epoch: Epoch(0),
            known: Csn(0),
            buffered: BTreeMap::new(),
        };
        let inner = Inner {
            namespace: namespace.clone(),
            watermarks,
            writer: Mutex::new(writer),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Returns the non-empty slots of processes that have exited. Each slot stays locked until it's dropped.
    #[must_use]
    pub fn orphaned_slots(&self, epoch: Epoch) -> Vec<OrphanedSlot> {
        let own = self.inner.writer.lock().slot.number();
        Slot::lock_orphaned(self.inner.namespace.files(), own)
            .into_iter()
            .filter(|slot| slot.bytes() > 0)
            .map(|slot| OrphanedSlot { slot, epoch })
            .collect()
    }

    /// Starts journaling an epoch in which Redis is active. `replica` is the replica's last event. Records from earlier
    /// epochs are deleted, because they've already been dealt with.
    pub fn begin_epoch(&self, epoch: Epoch, replica: Csn) {
        let mut writer = self.inner.writer.lock();
        if writer.epoch < epoch {
            writer.slot.truncate_before(epoch);
            writer.epoch = epoch;
            writer.known = replica;
            writer.buffered.clear();
        }

        writer.known = writer.known.max(replica);
        writer.slot.truncate_replicated(replica);
    }

    /// Records that a request's caller has stopped waiting. If there's been no reply, the request is now in doubt.
    pub fn abandon_request(&self, client: &Id, request: RequestNo) {
        self.inner.writer.lock().slot.abandon(client, request);
    }

    /// Returns this epoch's requests that have neither a reply nor a waiting caller, including any left by the slot's
    /// previous owner.
    #[must_use]
    pub fn in_doubt_requests(&self) -> Vec<InDoubtRequest> {
        let writer = self.inner.writer.lock();
        writer.slot.in_doubt(writer.epoch)
    }

    /// Records that these requests have been resolved, and that the log had reached `csn` by then.
    ///
    /// # Errors
    /// `Unavailable`, in which case the requests remain in doubt.
    pub fn mark_resolved(&self, in_doubt: &[InDoubtRequest], csn: Csn) -> Result<()> {
        let mut writer = self.inner.writer.lock();
        let epoch = writer.epoch;
        writer.slot.resolve(epoch, in_doubt, csn)
    }

    /// Returns the last event up to which this host's copy of the log is complete. Requests send this value to Redis.
    ///
    /// Events that other processes have journaled only count if the mode word, read afterwards, still says that Redis
    /// is active. Once a failover starts reading the journals, an event can land in one that it has already read, which
    /// would leave a gap before the later events in this journal.
    ///
    /// If other processes' events fill a gap, this also writes the events that were held in memory because of it.
    #[must_use]
    pub fn high_watermark(&self, epoch: Epoch) -> Csn {
        let shared = self.inner.watermarks.get(Watermark::Known, epoch);
        let mut writer = self.inner.writer.lock();

        if writer.epoch == epoch
            && let Some(shared) = shared
            && shared > writer.known
        {
            // The mode word must be read after the watermark, and some processors could reorder the two reads.
            fence(Ordering::SeqCst);

            let word = self.inner.namespace.mode_word();
            if word.is_some_and(|word| word.serves(epoch, ModeEngine::Redis)) {
                writer.known = shared;
                writer.append_buffered();
            }
        }
        writer.known
    }

    /// Returns whether the journal has grown so large that nothing seems to be updating the replica.
    #[must_use]
    pub fn is_oversized(&self) -> bool {
        self.inner.writer.lock().slot.bytes() > MAX_JOURNAL_BYTES
    }

    /// Records that a request is about to be sent. Its blobs are recorded too, because the log only holds their names.
    ///
    /// # Errors
    /// `Unavailable`, or `Fenced` if a later epoch has begun. Either way, don't send the request.
    pub fn record_intent(&self, epoch: Epoch, client: &Id, request: RequestNo, blobs: &[Blob]) -> Result<()> {
        let record = Record::Intent {
            epoch,
            client: client.clone(),
            request,
            blobs: blobs.to_vec(),
        };

        let mut writer = self.inner.writer.lock();
        if writer.epoch != epoch {
            return Err(Error::Fenced {
                epoch,
                reason: "this process has already moved on to another epoch".to_owned(),
            });
        }

        writer
            .slot
            .append(&record, || self.inner.watermarks.get(Watermark::Replica, epoch))
    }

    /// Records the events that Redis returned. `answered` is the request that they're a reply to, if any. Events that
    /// are [`RecordOutcome::Stored`] outlive this process. Read the mode word before you act on them.
    ///
    /// # Errors
    /// `Unavailable`, in which case you must not act on the reply.
    pub fn record_reply(
        &self,
        epoch: Epoch,
        answered: Option<(&Id, RequestNo)>,
        reply: WithLog<()>,
    ) -> Result<RecordOutcome> {
        let mut writer = self.inner.writer.lock();
        if writer.epoch != epoch {
            return Ok(RecordOutcome::StaleEpoch);
        }

        let last = reply.events.last().map_or(reply.after, |logged| logged.csn);
        let answered = answered.map(|(client, request)| Answered {
            client: client.clone(),
            request,
            last,
        });

        // If events are missing between the last known one and this reply, hold the reply's events until they arrive.
        if reply.after > writer.known {
            if let Some(answered) = &answered {
                // Keep this in memory only. The events aren't written yet, so after a crash the request has to count as
                // unanswered.
                writer.slot.mark_answered(answered);
            }
            let missing = Csn(writer.known.0 + 1);
            writer.buffered.insert(reply.after, reply.events);
            return Ok(RecordOutcome::OutOfOrder(missing));
        }

        let mut new_events = reply.events;
        new_events.retain(|logged| logged.csn > writer.known);
        // Don't journal a read that returned nothing new.
        if answered.is_some() || !new_events.is_empty() {
            writer.append_reply(answered, new_events, || {
                self.inner.watermarks.get(Watermark::Replica, epoch)
            })?;
            writer.append_buffered();
        }

        let known = writer.known;
        drop(writer);

        self.publish_known(epoch, known);

        // The write must precede the next read of the mode word, and some processors could reorder the two.
        fence(Ordering::SeqCst);
        Ok(RecordOutcome::Stored)
    }

    /// Tells other processes that this host has every event up to `known`, unless the watermark is already that high.
    fn publish_known(&self, epoch: Epoch, known: Csn) {
        let shared = self.inner.watermarks.get(Watermark::Known, epoch);
        if shared.is_none_or(|shared| shared < known) {
            self.inner.watermarks.set(Watermark::Known, epoch, known);
        }
    }
}

impl WriterState {
    /// Appends a reply, with the events that directly follow the last known one. `answered` is the request that it
    /// answers, if any, and `replica` is passed on to [`Slot::append`].
    fn append_reply(
        &mut self,
        answered: Option<Answered>,
        events: Vec<Logged>,
        replica: impl FnOnce() -> Option<Csn>,
    ) -> Result<()> {
        let last = events.last().map_or(self.known, |logged| logged.csn);
        let record = Record::Reply {
            epoch: self.epoch,
            answered,
            events,
        };

        self.slot.append(&record, replica)?;
        self.known = last;
        Ok(())
    }

    /// Appends the early events whose predecessors have now arrived.
    fn append_buffered(&mut self) {
        while let Some(first) = self.buffered.first_entry() {
            if *first.key() > self.known {
                return;
            }

            let mut events = first.remove();
            events.retain(|logged| logged.csn > self.known);
            if events.is_empty() {
                continue;
            }

            if self.append_reply(None, events, || None).is_err() {
                // The waiting caller will read these events again.
                return;
            }
        }
    }
}

/// The contents of all journals for one epoch.
#[derive(Debug, Default)]
pub struct JournalContents {
    /// Events by number.
    pub events: BTreeMap<Csn, Logged>,
    /// Blobs by name, from both answered and unanswered requests.
    pub blobs: HashMap<String, Vec<u8>>,
}

impl JournalContents {
    /// Returns the number of the last event, or 0 if there are no events.
    #[must_use]
    pub fn last(&self) -> Csn {
        self.events.last_key_value().map_or(Csn(0), |(csn, _)| *csn)
    }
}

/// Reads all journals. Records written after this don't count, because the mode has already changed.
///
/// # Errors
/// `Unavailable` if a journal can't be read.
pub fn read_all(namespace: &Namespace, epoch: Epoch) -> Result<JournalContents> {
    // Pairs with the fence in `record_reply`: either we see an event, or its writer sees the new mode word.
    fence(Ordering::SeqCst);

    let mut contents = JournalContents::default();
    for record in slot::read_all(namespace.files())? {
        if record.epoch() != epoch {
            continue;
        }
        match record {
            Record::Intent { blobs, .. } => {
                let by_name = blobs.into_iter().map(|blob| (blob.name, blob.bytes));
                contents.blobs.extend(by_name);
            }
            Record::Reply { events, .. } => {
                let by_number = events.into_iter().map(|logged| (logged.csn, logged));
                contents.events.extend(by_number);
            }
        }
    }
    Ok(contents)
}

/// Returns the last journaled event of an epoch, for status output. The true value may be higher.
#[must_use]
pub fn high_watermark(namespace: &Namespace, epoch: Epoch) -> Option<Csn> {
    Watermarks::open(&namespace.files().watermarks)
        .ok()?
        .get(Watermark::Known, epoch)
}

/// Returns the total size of the journals in bytes, and how many belong to running processes, for status output.
#[must_use]
pub fn size(namespace: &Namespace) -> (u64, usize) {
    slot::size(namespace.files())
}

#[cfg(test)]
mod tests;
