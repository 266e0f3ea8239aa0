//! A journal slot, which alternates between two files. Its process keeps the first file locked until it exits.
//!
//! Records are appended to the active file. Once that's large, and nothing in the other file is needed any more, the
//! other file is emptied and becomes the active one. A file is still needed if one of its requests has no reply yet, or
//! if the replica doesn't have all its events.

use std::collections::HashSet;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::PathBuf;

use agentcoord_core::ids::{Csn, Epoch, Id, RequestNo};
use agentcoord_core::{Error, Result};
use agentcoord_system::files::FileExt;
use agentcoord_system::locks::LockFile;

use super::records::{Answered, InDoubtRequest, Record, decode_all};
use crate::error::Fault;
use crate::ipc::file_lock;
use crate::layout::Files;
use crate::open;

/// Once a file grows beyond this size, the slot switches to the other one.
const ROTATE_AFTER_BYTES: u64 = 256 * 1_024;
/// The number of slots, which limits how many processes can run at once.
const MAX_SLOTS: usize = 65_536;

/// Identifies a request by its client and its number.
type RequestKey = (Id, RequestNo);

/// A locked slot.
#[derive(Debug)]
pub(super) struct Slot {
    number: usize,
    segments: [Segment; 2],
    /// The index of the segment that new records are appended to.
    active: usize,
    /// Requests that have neither a reply nor a waiting caller, because the process exited or the caller gave up.
    abandoned: HashSet<RequestKey>,
}

/// One of a slot's two files, with a summary of the records in it.
#[derive(Debug)]
struct Segment {
    file: LockFile,
    path: PathBuf,
    /// The offset just after its last valid record, which is where the next one goes.
    end: u64,
    /// The latest epoch of its records.
    epoch: Epoch,
    /// The last event that's in the file, or that one of its requests may have caused.
    last_event: Csn,
    /// That epoch's unanswered requests, including those about to be sent.
    unanswered: HashSet<RequestKey>,
}

impl Slot {
    /// Locks the first slot that no running process holds.
    pub(super) fn lock_first_free(files: &Files) -> Result<Self> {
        // The directory may have been removed since the namespace was opened.
        open::ensure_private_directory(&files.journals)?;

        for number in 0..MAX_SLOTS {
            if let Some(slot) = Self::try_lock(files, number)? {
                return Ok(slot);
            }
        }
        Err(Error::unavailable("too many processes are using this workspace"))
    }

    /// Locks and returns the slots of processes that have exited. A slot that can't be listed or read is left for a
    /// later call.
    pub(super) fn lock_orphaned(files: &Files, own: usize) -> Vec<Self> {
        list_slots(files)
            .unwrap_or_default()
            .into_iter()
            .filter(|number| *number != own)
            .filter_map(|number| Self::try_lock(files, number).ok().flatten())
            .collect()
    }

    /// Locks a slot and loads what its previous owner left in it. Returns `None` if a running process holds it.
    fn try_lock(files: &Files, number: usize) -> Result<Option<Self>> {
        let [first_path, second_path] = files.journal(number);
        let Some(first_file) = file_lock::try_lock(&first_path)? else {
            return Ok(None);
        };
        let second_file = open::lock_file(&second_path)?;

        let (first, first_replies) = Segment::load(first_file, first_path)?;
        let (second, second_replies) = Segment::load(second_file, second_path)?;

        // The slot switches files when one has grown large, so if both have records, we continue in the shorter one.
        let is_second_active = second.end > 0 && second.end < first.end;
        let mut slot = Self {
            number,
            segments: [first, second],
            active: if is_second_active { 1 } else { 0 },
            abandoned: HashSet::new(),
        };

        // A reply and its request can be in different files.
        for answered in first_replies.iter().chain(&second_replies) {
            slot.mark_answered(answered);
        }

        // The previous owner has exited, so nobody is waiting for the requests that are still unanswered.
        slot.abandoned = slot
            .segments
            .iter()
            .flat_map(|segment| segment.unanswered.iter().cloned())
            .collect();
        Ok(Some(slot))
    }

    pub(super) fn number(&self) -> usize {
        self.number
    }

    pub(super) fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.end).sum()
    }

    /// Returns an epoch's abandoned requests that have no reply, ordered by request number.
    pub(super) fn in_doubt(&self, epoch: Epoch) -> Vec<InDoubtRequest> {
        let unanswered: HashSet<_> = self
            .segments
            .iter()
            .filter(|segment| segment.epoch == epoch)
            .flat_map(|segment| &segment.unanswered)
            .filter(|request| self.abandoned.contains(request))
            .collect();

        let mut in_doubt: Vec<InDoubtRequest> = unanswered
            .into_iter()
            .map(|(client, request)| InDoubtRequest {
                client: client.clone(),
                request: *request,
            })
            .collect();
        in_doubt.sort_by_cached_key(|request| request.request);
        in_doubt
    }

    /// Records that a request's caller has stopped waiting. This does nothing if the request already has its reply.
    pub(super) fn abandon(&mut self, client: &Id, request: RequestNo) {
        let request = (client.clone(), request);
        if is_unanswered(&self.segments, &request) {
            self.abandoned.insert(request);
        }
    }

    /// Records that these requests are no longer in doubt, and that the log had reached `csn` by then.
    pub(super) fn resolve(&mut self, epoch: Epoch, in_doubt: &[InDoubtRequest], csn: Csn) -> Result<()> {
        for request in in_doubt {
            let answered = Answered {
                client: request.client.clone(),
                request: request.request,
                last: csn,
            };
            let record = Record::Reply {
                epoch,
                answered: Some(answered),
                events: Vec::new(),
            };
            self.append(&record, || None)?;
        }
        Ok(())
    }

    /// Empties any file that only has records from earlier epochs.
    pub(super) fn truncate_before(&mut self, epoch: Epoch) {
        for segment in self.segments.iter_mut().filter(|segment| segment.epoch < epoch) {
            segment.truncate();
        }

        self.abandoned.retain(|request| is_unanswered(&self.segments, request));
    }

    /// Empties any file whose events are all in the replica.
    pub(super) fn truncate_replicated(&mut self, replica: Csn) {
        for segment in &mut self.segments {
            if segment.can_truncate(Some(replica)) {
                segment.truncate();
            }
        }
    }

    /// Appends a record. `replica` returns the replica's last event in the record's epoch, if that's known. It's a
    /// function because it has to read a file, and is only needed when the active segment is full.
    pub(super) fn append(&mut self, record: &Record, replica: impl FnOnce() -> Option<Csn>) -> Result<()> {
        let other = 1 - self.active;
        let is_full = self.segments[self.active].end > ROTATE_AFTER_BYTES;
        if is_full && self.segments[other].can_truncate(replica()) {
            self.segments[other].truncate();
            self.active = other;
        }

        let segment = &mut self.segments[self.active];
        segment.append(record).map_err(Fault::io("write", &segment.path))?;

        if let Record::Reply {
            answered: Some(answered),
            ..
        } = record
        {
            self.mark_answered(answered);
        }
        Ok(())
    }

    /// Records that a request got its reply. Its file can be emptied once the replica has any events that the request
    /// may have caused.
    pub(super) fn mark_answered(&mut self, Answered { client, request, last }: &Answered) {
        let request = (client.clone(), *request);
        for segment in &mut self.segments {
            if segment.unanswered.remove(&request) {
                segment.last_event = segment.last_event.max(*last);
            }
        }
        self.abandoned.remove(&request);
    }
}

impl Segment {
    /// Loads a file, and returns the replies in it.
    fn load(file: LockFile, path: PathBuf) -> Result<(Self, Vec<Answered>)> {
        let (records, end) = read_records(&file).map_err(Fault::io("read", &path))?;
        let mut segment = Self {
            file,
            path,
            end,
            epoch: Epoch(0),
            last_event: Csn(0),
            unanswered: HashSet::new(),
        };

        for record in &records {
            segment.track_record(record);
        }

        let answered = |record| match record {
            Record::Reply { answered, .. } => answered,
            Record::Intent { .. } => None,
        };
        Ok((segment, records.into_iter().filter_map(answered).collect()))
    }

    /// Updates the summary with a record that's in the file. Only the latest epoch's records count.
    fn track_record(&mut self, record: &Record) {
        let epoch = record.epoch();
        if epoch > self.epoch {
            self.epoch = epoch;
            self.last_event = Csn(0);
            self.unanswered.clear();
        }
        if epoch < self.epoch {
            return;
        }

        match record {
            Record::Intent { client, request, .. } => {
                self.unanswered.insert((client.clone(), *request));
            }
            Record::Reply { events, .. } => {
                if let Some(last) = events.last() {
                    self.last_event = self.last_event.max(last.csn);
                }
            }
        }
    }

    fn append(&mut self, record: &Record) -> std::io::Result<()> {
        let bytes = record.encode().map_err(std::io::Error::other)?;
        // The next record overwrites whatever a failed write leaves behind. Until then, readers stop at the bad
        // checksum.
        self.file.write_all_at(&bytes, self.end)?;
        self.end += bytes.len() as u64;
        self.track_record(record);
        Ok(())
    }

    /// Returns whether the file can be emptied: every request has its reply, and the replica has all its events.
    fn can_truncate(&self, replica: Option<Csn>) -> bool {
        if self.end == 0 {
            return true;
        }

        let is_replicated = replica.is_some_and(|replica| replica >= self.last_event);
        is_replicated && self.unanswered.is_empty()
    }

    fn truncate(&mut self) {
        // If this fails, the old records remain. That's harmless, because either their epoch is over or their events
        // have already been applied.
        if self.file.set_len(0).is_ok() {
            self.end = 0;
            self.epoch = Epoch(0);
            self.last_event = Csn(0);
            self.unanswered.clear();
        }
    }
}

fn is_unanswered(segments: &[Segment], request: &RequestKey) -> bool {
    segments.iter().any(|segment| segment.unanswered.contains(request))
}

/// Reads the records in every slot, including the slots of running processes.
pub(super) fn read_all(files: &Files) -> Result<Vec<Record>> {
    let mut records = Vec::new();
    for number in list_slots(files)? {
        for path in files.journal(number) {
            if let Some(file) = open::existing_file(&path)? {
                let (in_file, _) = read_records(&file).map_err(Fault::io("read", &path))?;
                records.extend(in_file);
            }
        }
    }
    Ok(records)
}

/// Returns the total size of the slots in bytes, and how many are held by running processes. This is only for status
/// output, so whatever can't be read counts as empty.
pub(super) fn size(files: &Files) -> (u64, usize) {
    let mut bytes = 0;
    let mut locked = 0;

    for number in list_slots(files).unwrap_or_default() {
        let paths = files.journal(number);
        for path in &paths {
            bytes += path.metadata().map_or(0, |meta| meta.len());
        }
        if file_lock::is_locked(&paths[0]) == Some(true) {
            locked += 1;
        }
    }
    (bytes, locked)
}

/// Returns the numbers of the existing slots, in order. Slot 3, for example, consists of the files `3.a` and `3.b`.
fn list_slots(files: &Files) -> Result<Vec<usize>> {
    let paths = match open::list_directory(&files.journals) {
        Err(Fault::Io { source, .. }) if source.kind() == ErrorKind::NotFound => Vec::new(),
        listed => listed?,
    };

    let number = |path: &PathBuf| path.file_name()?.to_str()?.strip_suffix(".a")?.parse().ok();
    let mut numbers: Vec<usize> = paths.iter().filter_map(number).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

/// Reads the records of a newly opened file, and returns them with their total length in bytes.
fn read_records(mut file: &File) -> std::io::Result<(Vec<Record>, u64)> {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(decode_all(&bytes))
}
