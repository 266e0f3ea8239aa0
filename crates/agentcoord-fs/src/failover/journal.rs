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

pub use self::records::InDoubtRequest;
use self::records::{Answered, Record};
use self::slot::Slot;
use super::watermarks::{Watermark, Watermarks};
use crate::error::Fault;
use crate::namespace::Namespace;
use crate::sqlite::connection::Durability;
use parking_lot::Mutex;

/// A journal only grows beyond this many bytes if no process is updating the replica.
const MUCH: u64 = 8 << 20;

/// The journal of one process. Clones share it.
#[derive(Clone, Debug)]
pub struct Journal {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    namespace: Namespace,
    watermarks: Watermarks,
    durability: Durability,
    // A blocking mutex is fine here: appends are short, and it's never held across an await.
    writing: Mutex<Writing>,
}

#[derive(Debug)]
struct Writing {
    slot: Slot,
    epoch: Epoch,
    /// Every event up to this one is in a journal or in the replica.
    known: Csn,
    /// Events that arrived before their predecessors, keyed by the number of the event they follow.
    early: BTreeMap<Csn, Vec<Logged>>,
    /// The number of records that have been synced to disk.
    synced: u64,
}

/// The result of [`Journal::note`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Noted {
    /// The events are stored on this host, along with all earlier ones.
    Kept,
    /// The events are held in memory, because earlier ones are missing, starting at this number. Another reply or a
    /// read will supply them.
    Early(Csn),
    /// The events belong to a past epoch.
    Over,
}

/// The slot of a process that has exited.
#[derive(Debug)]
pub struct Orphaned {
    slot: Slot,
    epoch: Epoch,
}

impl Orphaned {
    /// Returns the requests in this epoch that the process never got a reply to.
    #[must_use]
    pub fn requests(&self) -> Vec<InDoubtRequest> {
        self.slot.in_doubt(self.epoch)
    }

    /// Records that these requests have been resolved, and that the log had reached `csn` by then.
    ///
    /// # Errors
    /// `Unavailable`, in which case the requests will be found again.
    pub fn settled(&mut self, in_doubt: &[InDoubtRequest], csn: Csn) -> Result<()> {
        self.slot.settle(self.epoch, in_doubt, csn)
    }

    /// Removes records that belong to earlier epochs or are already in the replica.
    pub fn tidy(mut self, replica: Csn) {
        self.slot.forget_before(self.epoch);
        self.slot.forget_replicated(replica);
    }
}

impl Journal {
    /// Opens a journal in a free slot.
    pub fn open(namespace: &Namespace, durability: Durability) -> Result<Self> {
        let files = namespace.files();
        let watermarks = Watermarks::open(&files.watermarks)?;
        let slot = Slot::free(files)?;
        let writing = Writing {
            slot,
            epoch: Epoch(0),
            known: Csn(0),
            early: BTreeMap::new(),
            synced: 0,
        };
        let inner = Inner {
            namespace: namespace.clone(),
            watermarks,
            durability,
            writing: Mutex::new(writing),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Returns the non-empty slots of processes that have exited. Each slot stays locked until it's dropped.
    #[must_use]
    pub fn orphaned(&self, epoch: Epoch) -> Vec<Orphaned> {
        let own = self.inner.writing.lock().slot.number();
        let slots = Slot::ended(self.inner.namespace.files(), own);
        slots
            .into_iter()
            .filter(|slot| slot.bytes() > 0)
            .map(|slot| Orphaned { slot, epoch })
            .collect()
    }

    /// Starts journaling an epoch in which Redis is active. `replica` is the replica's last event. Records from earlier
    /// epochs are deleted, because they've already been dealt with.
    pub fn begin(&self, epoch: Epoch, replica: Csn) {
        let mut writing = self.inner.writing.lock();
        if writing.epoch < epoch {
            writing.slot.forget_before(epoch);
            writing.epoch = epoch;
            writing.known = replica;
            writing.early.clear();
        }
        writing.known = writing.known.max(replica);
        writing.slot.forget_replicated(replica);
    }

    /// Records that a request's caller has stopped waiting. If there's been no reply, the request is now in doubt.
    pub fn give_up(&self, client: &Id, request: RequestNo) {
        self.inner.writing.lock().slot.give_up(client, request);
    }

    /// Returns this epoch's requests that have neither a reply nor a waiting caller, including any left by the slot's
    /// previous owner.
    #[must_use]
    pub fn in_doubt(&self) -> Vec<InDoubtRequest> {
        let writing = self.inner.writing.lock();
        writing.slot.in_doubt(writing.epoch)
    }

    /// Records that these requests have been resolved, and that the log had reached `csn` by then.
    ///
    /// # Errors
    /// `Unavailable`, in which case the requests remain in doubt.
    pub fn settled(&self, in_doubt: &[InDoubtRequest], csn: Csn) -> Result<()> {
        let mut writing = self.inner.writing.lock();
        let epoch = writing.epoch;
        writing.slot.settle(epoch, in_doubt, csn)
    }

    /// Returns the last event up to which this host's copy of the log is complete. Requests send this value to Redis.
    ///
    /// Events that other processes have journaled only count if the mode word, read afterwards, still says that Redis
    /// is active. Once a failover starts reading the journals, an event can land in one that it has already read, which
    /// would leave a gap before the later events in this journal.
    #[must_use]
    pub fn known(&self, epoch: Epoch) -> Csn {
        let shared = self.inner.watermarks.get(Watermark::Known, epoch);
        let mut writing = self.inner.writing.lock();
        if writing.epoch == epoch && shared.is_some_and(|shared| shared > writing.known) {
            // The mode word must be read after the watermark, and some processors could reorder the two reads.
            fence(Ordering::SeqCst);
            if self
                .inner
                .namespace
                .word()
                .is_some_and(|word| word.serves(epoch, ModeEngine::Redis))
            {
                writing.known = shared.unwrap_or_default();
                writing.take_up_early();
            }
        }
        writing.known
    }

    /// Returns whether the journal has grown so large that nothing seems to be updating the replica.
    #[must_use]
    pub fn holds_much(&self) -> bool {
        self.inner.writing.lock().slot.bytes() > MUCH
    }

    /// Records that a request is about to be sent. Its blobs are recorded too, because the log only holds their names.
    ///
    /// # Errors
    /// `Unavailable`, or `Fenced` if a later epoch has begun. Either way, don't send the request.
    pub fn intend(&self, epoch: Epoch, client: &Id, request: RequestNo, blobs: &[Blob]) -> Result<()> {
        let record = Record::Intent {
            epoch,
            client: client.clone(),
            request,
            blobs: blobs.to_vec(),
        };
        let mut writing = self.inner.writing.lock();
        if writing.epoch != epoch {
            return Err(Error::Fenced {
                epoch,
                reason: "this process has already moved on to another epoch".to_owned(),
            });
        }
        writing
            .slot
            .append(&record, || self.inner.watermarks.get(Watermark::Replica, epoch))
    }

    /// Records the events that Redis returned. `answered` is the request that they're a reply to, if any. Events that
    /// are [`Noted::Kept`] outlive this process. Read the mode word before you act on them.
    ///
    /// # Errors
    /// `Unavailable`, in which case you must not act on the reply.
    pub fn note(&self, epoch: Epoch, answered: Option<(&Id, RequestNo)>, reply: WithLog<()>) -> Result<Noted> {
        let mut writing = self.inner.writing.lock();
        if writing.epoch != epoch {
            return Ok(Noted::Over);
        }
        let last = reply.events.last().map_or(reply.after, |logged| logged.csn);
        let answered = answered.map(|(client, request)| Answered {
            client: client.clone(),
            request,
            last,
        });
        if reply.after > writing.known {
            if let Some(answered) = &answered {
                // Keep this in memory only. The events aren't written yet, so after a crash the request has to count as
                // unanswered.
                writing.slot.answered(answered);
            }
            let missing = Csn(writing.known.0 + 1);
            writing.early.insert(reply.after, reply.events);
            return Ok(Noted::Early(missing));
        }
        let mut fresh = reply.events;
        fresh.retain(|logged| logged.csn > writing.known);
        // Don't journal a read that returned nothing new.
        if answered.is_some() || !fresh.is_empty() {
            writing.keep(answered, fresh, || self.inner.watermarks.get(Watermark::Replica, epoch))?;
            writing.take_up_early();
        }
        let known = writing.known;
        drop(writing);
        if self.inner.watermarks.get(Watermark::Known, epoch).is_none_or(|shared| shared < known)
            // With stronger durability, `sync` sets the watermark once the events are on disk.
            && self.inner.durability == Durability::Process
        {
            self.inner.watermarks.set(Watermark::Known, epoch, known);
        }
        // The write must precede the next read of the mode word, and some processors could reorder the two.
        fence(Ordering::SeqCst);
        Ok(Noted::Kept)
    }

    /// Syncs the journal to disk, if acknowledged writes have to survive a power failure.
    ///
    /// # Errors
    /// `Unavailable`, in which case you must not act on the reply.
    pub fn sync(&self, epoch: Epoch) -> Result<()> {
        if self.inner.durability == Durability::Process {
            return Ok(());
        }
        let (files, appended, known) = {
            let writing = self.inner.writing.lock();
            if writing.synced == writing.slot.appended() {
                return Ok(());
            }
            (writing.slot.files(), writing.slot.appended(), writing.known)
        };
        // Sync without holding the mutex, so that other replies can be journaled in the meantime.
        for (file, path) in files {
            file.sync_data().map_err(Fault::io("write", &path))?;
        }
        let mut writing = self.inner.writing.lock();
        writing.synced = writing.synced.max(appended);
        drop(writing);
        self.inner.watermarks.set(Watermark::Known, epoch, known);
        fence(Ordering::SeqCst);
        Ok(())
    }
}

impl Writing {
    /// Appends a reply, with the events that directly follow the last known one.
    fn keep(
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
    fn take_up_early(&mut self) {
        while let Some(first) = self.early.first_entry() {
            if *first.key() > self.known {
                return;
            }
            let events: Vec<Logged> = first
                .remove()
                .into_iter()
                .filter(|logged| logged.csn > self.known)
                .collect();
            if !events.is_empty() && self.keep(None, events, || None).is_err() {
                // The waiting caller will read these events again.
                return;
            }
        }
    }
}

/// The contents of all journals for one epoch.
#[derive(Debug, Default)]
pub struct Found {
    /// Events by number.
    pub events: BTreeMap<Csn, Logged>,
    /// Blobs by name, from both answered and unanswered requests.
    pub blobs: HashMap<String, Vec<u8>>,
}

impl Found {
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
pub fn read_all(namespace: &Namespace, epoch: Epoch) -> Result<Found> {
    // Pairs with the fence in `note`: either we see an event, or the process that wrote it sees the new mode word.
    fence(Ordering::SeqCst);
    let mut found = Found::default();
    for record in slot::read_all(namespace.files())? {
        match record {
            Record::Intent { epoch: of, blobs, .. } if of == epoch => {
                found
                    .blobs
                    .extend(blobs.into_iter().map(|blob| (blob.name, blob.bytes)));
            }
            Record::Reply { epoch: of, events, .. } if of == epoch => {
                found
                    .events
                    .extend(events.into_iter().map(|logged| (logged.csn, logged)));
            }
            Record::Intent { .. } | Record::Reply { .. } => {}
        }
    }
    Ok(found)
}

/// Returns the last journaled event of an epoch, for status output. The true value may be higher.
#[must_use]
pub fn known(namespace: &Namespace, epoch: Epoch) -> Option<Csn> {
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
