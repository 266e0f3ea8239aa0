//! Journal of the requests that this process sent to Redis and of the events that Redis returned. An answer is
//! journaled on this host before the process acts on it.
//!
//! Each process writes to its own slot, which it holds by a file lock. When the lock of a slot is free, its process has
//! ended. A slot has two files that take turns, so that one can be emptied when the replica has its records. The
//! journal decides nothing about state: a failover reads all slots and applies the events that continue the replica.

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

/// A journal grows beyond this many bytes only when no process updates the replica.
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
    // A std mutex: appends are short, and it is never held across an await.
    writing: Mutex<Writing>,
}

#[derive(Debug)]
struct Writing {
    slot: Slot,
    epoch: Epoch,
    /// Every event up to this one is in a journal or in the replica.
    known: Csn,
    /// Events that arrived before their predecessors, by the number that they follow on.
    early: BTreeMap<Csn, Vec<Logged>>,
    /// Number of records that are on the disk.
    synced: u64,
}

/// Result of [`Journal::note`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Noted {
    /// The events are on this host, with all events before them.
    Kept,
    /// The events are kept in memory, because earlier events are missing, from this number on. Another answer brings
    /// them, or a read does.
    Early(Csn),
    /// The events belong to an epoch that is over.
    Over,
}

/// The slot of a process that has ended.
#[derive(Debug)]
pub struct Orphaned {
    slot: Slot,
    epoch: Epoch,
}

impl Orphaned {
    /// Returns the requests of the epoch for which the process has received no answer.
    #[must_use]
    pub fn requests(&self) -> Vec<InDoubtRequest> {
        self.slot.in_doubt(self.epoch)
    }

    /// Records that these requests are settled, and that the log went as far as `csn` then.
    ///
    /// # Errors
    /// `Unavailable`: the requests are found again.
    pub fn settled(&mut self, in_doubt: &[InDoubtRequest], csn: Csn) -> Result<()> {
        self.slot.settle(self.epoch, in_doubt, csn)
    }

    /// Removes records of earlier epochs and records that the replica has.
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

    /// Returns the slots of ended processes that hold any records. Each slot stays locked until it is dropped.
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

    /// Starts to write for an epoch in which Redis serves; `replica` is how far the replica goes. Records of earlier
    /// epochs are deleted: a decision has been made about them.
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

    /// Records that the caller of a request no longer waits. Without an answer, the request is in doubt.
    pub fn give_up(&self, client: &Id, request: RequestNo) {
        self.inner.writing.lock().slot.give_up(client, request);
    }

    /// Returns the requests of this epoch that have no answer and no waiting caller, including those of the process
    /// that had this slot before.
    #[must_use]
    pub fn in_doubt(&self) -> Vec<InDoubtRequest> {
        let writing = self.inner.writing.lock();
        writing.slot.in_doubt(writing.epoch)
    }

    /// Records that these requests are settled, and that the log went as far as `csn` then.
    ///
    /// # Errors
    /// `Unavailable`: the requests remain in doubt.
    pub fn settled(&self, in_doubt: &[InDoubtRequest], csn: Csn) -> Result<()> {
        let mut writing = self.inner.writing.lock();
        let epoch = writing.epoch;
        writing.slot.settle(epoch, in_doubt, csn)
    }

    /// Returns the last event up to which this host has the whole log. The value is sent to Redis with a request.
    ///
    /// What other processes have journaled counts only while the mode word, read after it, still says that Redis
    /// serves. Once a failover reads the journals, an event can be written to a journal that was read already, and
    /// later events in this journal would then follow a gap.
    #[must_use]
    pub fn known(&self, epoch: Epoch) -> Csn {
        let shared = self.inner.watermarks.get(Watermark::Known, epoch);
        let mut writing = self.inner.writing.lock();
        if writing.epoch == epoch && shared.is_some_and(|shared| shared > writing.known) {
            // The word must be read after the mark. Some processors could swap the two.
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

    /// Returns whether the journal is so large that no process seems to update the replica.
    #[must_use]
    pub fn holds_much(&self) -> bool {
        self.inner.writing.lock().slot.bytes() > MUCH
    }

    /// Writes that a request is about to be sent, with the texts that it stores, because the log holds only their
    /// names.
    ///
    /// # Errors
    /// `Unavailable`, or `Fenced` when a later epoch has begun: do not send it.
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
                reason: "this process already writes for another epoch".to_owned(),
            });
        }
        writing
            .slot
            .append(&record, || self.inner.watermarks.get(Watermark::Replica, epoch))
    }

    /// Writes the events that Redis returned. `answered` is the request that they answer, if any. Events that are
    /// [`Noted::Kept`] survive this process. Read the mode word before you act on them.
    ///
    /// # Errors
    /// `Unavailable`: do not act on the answer.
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
                // Only in memory: after a kill, the request counts as unanswered, because its events were not written.
                writing.slot.answered(answered);
            }
            let missing = Csn(writing.known.0 + 1);
            writing.early.insert(reply.after, reply.events);
            return Ok(Noted::Early(missing));
        }
        let mut fresh = reply.events;
        fresh.retain(|logged| logged.csn > writing.known);
        // A read that tells nothing new is not written.
        if answered.is_some() || !fresh.is_empty() {
            writing.keep(answered, fresh, || self.inner.watermarks.get(Watermark::Replica, epoch))?;
            writing.take_up_early();
        }
        let known = writing.known;
        drop(writing);
        if self.inner.watermarks.get(Watermark::Known, epoch).is_none_or(|shared| shared < known)
            // Otherwise `sync` sets the mark, once the events are on the disk.
            && self.inner.durability == Durability::Process
        {
            self.inner.watermarks.set(Watermark::Known, epoch, known);
        }
        // The write must come before the next read of the mode word; some processors could reorder the two.
        fence(Ordering::SeqCst);
        Ok(Noted::Kept)
    }

    /// Waits for the disk, when acknowledged writes are to survive a power cut.
    ///
    /// # Errors
    /// `Unavailable`: do not act on the answer.
    pub fn sync(&self, epoch: Epoch) -> Result<()> {
        if self.inner.durability == Durability::Process {
            return Ok(());
        }
        let (files, appended, known) = {
            let writing = self.inner.writing.lock();
            if writing.synced == writing.slot.appended() {
                return Ok(());
            }
            (writing.slot.files()?, writing.slot.appended(), writing.known)
        };
        // The journal is not locked meanwhile, so that other answers can be written.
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
    /// Appends an answer, and events that follow on the last known one.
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

    /// Appends events that arrived too early and now follow on the last known one.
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
                // The waiting caller reads these events again.
                return;
            }
        }
    }
}

/// The content of all journals for one epoch.
#[derive(Debug, Default)]
pub struct Found {
    /// Events by number.
    pub events: BTreeMap<Csn, Logged>,
    /// Texts by name, of answered and unanswered requests.
    pub blobs: HashMap<String, Vec<u8>>,
}

impl Found {
    /// Returns the number of the last event; 0 when there is none.
    #[must_use]
    pub fn last(&self) -> Csn {
        self.events.last_key_value().map_or(Csn(0), |(csn, _)| *csn)
    }
}

/// Reads all journals. Records that are written afterwards do not count, because the mode has changed already.
///
/// # Errors
/// `Unavailable` when a journal cannot be read.
pub fn read_all(namespace: &Namespace, epoch: Epoch) -> Result<Found> {
    // With the fence in `note`: either this finds an event, or the process that writes it finds the new mode word.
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

/// Returns how far the journals of an epoch go, for status output. The true value may be higher.
#[must_use]
pub fn known(namespace: &Namespace, epoch: Epoch) -> Option<Csn> {
    Watermarks::open(&namespace.files().watermarks)
        .ok()?
        .get(Watermark::Known, epoch)
}

/// Returns the bytes in all journals, and the number of journals that belong to living processes, for status output.
#[must_use]
pub fn size(namespace: &Namespace) -> (u64, usize) {
    slot::size(namespace.files())
}

#[cfg(test)]
mod tests;
