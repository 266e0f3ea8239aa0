//! A slot: two files that take turns. Its process holds a lock on the first file for as long as it lives.

use std::collections::HashSet;
use std::fs::File;
use std::io::Read;
use std::path::PathBuf;

use agentcoord_core::ids::{Csn, Epoch, Id, RequestNo};
use agentcoord_core::{Error, Result};
use agentcoord_system::files::FileExt;

use super::records::{Answered, InDoubtRequest, Record, decode_all};
use crate::error::Fault;
use crate::ipc::file_lock;
use crate::layout::Files;
use crate::open;

/// A file larger than this is followed by the other one.
const TURN: u64 = 256 * 1_024;
/// Number of slots, and so of processes at one time.
const SLOTS: usize = 65_536;

/// A slot, locked.
#[derive(Debug)]
pub(super) struct Slot {
    number: usize,
    halves: [Half; 2],
    active: usize,
    /// Number of records appended since the slot was taken.
    appended: u64,
    /// Requests that have no answer and no waiting caller: the process has ended, or the caller has given up.
    in_doubt: HashSet<(Id, RequestNo)>,
}

#[derive(Debug)]
struct Half {
    file: File,
    path: PathBuf,
    end: u64,
    /// The latest epoch of its records.
    epoch: Epoch,
    /// The last event that is in the file, or that one of its requests may have made.
    covers: Csn,
    /// Requests of that epoch that were sent, or are about to be sent, and have no answer.
    open: HashSet<(Id, RequestNo)>,
}

impl Slot {
    /// Locks the first slot that no living process holds.
    pub(super) fn free(files: &Files) -> Result<Self> {
        // The directory may have been removed since the namespace was opened.
        open::directory(&files.journals)?;
        let free = (0..SLOTS).find_map(|number| Self::take(files, number).transpose());
        free.unwrap_or_else(|| Err(Error::unavailable("too many processes use this workspace")))
    }

    /// Locks the slots of processes that have ended, and returns them.
    pub(super) fn ended(files: &Files, own: usize) -> Vec<Self> {
        let taken = numbers(files).into_iter().filter(|number| *number != own);
        taken
            .filter_map(|number| Self::take(files, number).ok().flatten())
            .collect()
    }

    fn take(files: &Files, number: usize) -> Result<Option<Self>> {
        let paths = files.journal(number);
        let Some(first) = file_lock::lock_if_free(&paths[0])? else {
            return Ok(None);
        };
        let second = open::file(&paths[1])?;
        let [one, two] = paths;
        let ((one, some), (two, others)) = (Half::load(first, one)?, Half::load(second, two)?);
        let active = usize::from(two.end > 0 && two.end < one.end);
        let mut slot = Self {
            number,
            halves: [one, two],
            active,
            appended: 0,
            in_doubt: HashSet::new(),
        };
        // An answer can be in the other file than its request.
        for answered in some.iter().chain(&others) {
            slot.answered(answered);
        }
        slot.in_doubt = slot.halves.iter().flat_map(|half| half.open.iter().cloned()).collect();
        Ok(Some(slot))
    }

    pub(super) fn number(&self) -> usize {
        self.number
    }

    pub(super) fn appended(&self) -> u64 {
        self.appended
    }

    pub(super) fn bytes(&self) -> u64 {
        self.halves.iter().map(|half| half.end).sum()
    }

    /// Returns the two files, which stay open without the slot, and their paths.
    pub(super) fn files(&self) -> Result<[(File, PathBuf); 2]> {
        let clone = |half: &Half| half.file.try_clone().map_err(Fault::io("open", &half.path));
        let [one, two] = &self.halves;
        Ok([(clone(one)?, one.path.clone()), (clone(two)?, two.path.clone())])
    }

    pub(super) fn in_doubt(&self, epoch: Epoch) -> Vec<InDoubtRequest> {
        let of_epoch = self.halves.iter().filter(|half| half.epoch == epoch);
        let open: HashSet<_> = of_epoch
            .flat_map(|half| &half.open)
            .filter(|r| self.in_doubt.contains(r))
            .collect();
        let mut in_doubt: Vec<InDoubtRequest> = open
            .into_iter()
            .map(|(client, request)| InDoubtRequest {
                client: client.clone(),
                request: *request,
            })
            .collect();
        in_doubt.sort_by_key(|request| request.request);
        in_doubt
    }

    pub(super) fn give_up(&mut self, client: &Id, request: RequestNo) {
        let request = (client.clone(), request);
        if self.halves.iter().any(|half| half.open.contains(&request)) {
            self.in_doubt.insert(request);
        }
    }

    /// Records that requests in doubt are settled, and that the log went as far as `csn` then.
    pub(super) fn settle(&mut self, epoch: Epoch, in_doubt: &[InDoubtRequest], csn: Csn) -> Result<()> {
        in_doubt.iter().try_for_each(|request| {
            let answered = Answered {
                client: request.client.clone(),
                request: request.request,
                last: csn,
            };
            self.append(
                &Record::Reply {
                    epoch,
                    answered: Some(answered),
                    events: Vec::new(),
                },
                || None,
            )
        })
    }

    /// Empties the files that have only records of earlier epochs.
    pub(super) fn forget_before(&mut self, epoch: Epoch) {
        for half in self.halves.iter_mut().filter(|half| half.epoch < epoch) {
            half.empty();
        }
        let halves = &self.halves;
        self.in_doubt
            .retain(|request| halves.iter().any(|half| half.open.contains(request)));
    }

    /// Empties a file when the replica has all its events.
    pub(super) fn forget_replicated(&mut self, replica: Csn) {
        for half in self.halves.iter_mut().filter(|half| half.may_go(Some(replica))) {
            half.empty();
        }
    }

    /// Appends a record. `replica` returns how far the replica of its epoch goes, if that is known.
    pub(super) fn append(&mut self, record: &Record, replica: impl FnOnce() -> Option<Csn>) -> Result<()> {
        let other = 1 - self.active;
        if self.halves[self.active].end > TURN && self.halves[other].may_go(replica()) {
            self.halves[other].empty();
            self.active = other;
        }
        let half = &mut self.halves[self.active];
        half.append(record).map_err(Fault::io("write", &half.path))?;
        self.appended += 1;
        if let Record::Reply {
            answered: Some(answered),
            ..
        } = record
        {
            self.answered(answered);
        }
        Ok(())
    }

    /// Records that a request has an answer. Its file can be emptied once the replica has the events that the request
    /// may have made.
    pub(super) fn answered(&mut self, Answered { client, request, last }: &Answered) {
        let request = (client.clone(), *request);
        for half in &mut self.halves {
            if half.open.remove(&request) {
                half.covers = half.covers.max(*last);
            }
        }
        self.in_doubt.remove(&request);
    }
}

impl Half {
    /// Loads a file, and returns the answers in it.
    fn load(file: File, path: PathBuf) -> Result<(Self, Vec<Answered>)> {
        let (records, end) = read(&file).map_err(Fault::io("read", &path))?;
        let mut half = Self {
            file,
            path,
            end,
            epoch: Epoch(0),
            covers: Csn(0),
            open: HashSet::new(),
        };
        for record in &records {
            half.count(record);
        }
        let answered = |record| match record {
            Record::Reply { answered, .. } => answered,
            Record::Intent { .. } => None,
        };
        Ok((half, records.into_iter().filter_map(answered).collect()))
    }

    fn count(&mut self, record: &Record) {
        let (Record::Intent { epoch, .. } | Record::Reply { epoch, .. }) = record;
        if *epoch > self.epoch {
            (self.epoch, self.covers) = (*epoch, Csn(0));
            self.open.clear();
        }
        if *epoch < self.epoch {
            return;
        }
        match record {
            Record::Intent { client, request, .. } => {
                self.open.insert((client.clone(), *request));
            }
            Record::Reply { events, .. } => {
                self.covers = events.last().map_or(self.covers, |last| self.covers.max(last.csn));
            }
        }
    }

    fn append(&mut self, record: &Record) -> std::io::Result<()> {
        let bytes = record.encode().map_err(std::io::Error::other)?;
        // What is left of a failed write is overwritten by the next record. Until then, its checksum ends the file.
        self.file.write_all_at(&bytes, self.end)?;
        self.end += bytes.len() as u64;
        self.count(record);
        Ok(())
    }

    /// Returns whether the file can be emptied: no request is open, and the replica has all its events.
    fn may_go(&self, replica: Option<Csn>) -> bool {
        self.end == 0 || (self.open.is_empty() && replica.is_some_and(|replica| replica >= self.covers))
    }

    fn empty(&mut self) {
        // If this fails, the old records stay. They are harmless, because their epoch or their events are known to be
        // done.
        if self.file.set_len(0).is_ok() {
            (self.end, self.epoch, self.covers) = (0, Epoch(0), Csn(0));
            self.open.clear();
        }
    }
}

/// Reads all records of all slots, including those of living processes.
pub(super) fn read_all(files: &Files) -> Result<Vec<Record>> {
    let mut records = Vec::new();
    for number in numbers(files) {
        for path in files.journal(number) {
            if let Some(file) = open::existing(&path)? {
                records.extend(read(&file).map_err(Fault::io("read", &path))?.0);
            }
        }
    }
    Ok(records)
}

/// Returns the bytes in all slots, and the number of slots that living processes hold.
pub(super) fn size(files: &Files) -> (u64, usize) {
    let (mut bytes, mut living) = (0, 0);
    for number in numbers(files) {
        let paths = files.journal(number);
        bytes += paths
            .iter()
            .filter_map(|path| path.metadata().ok())
            .map(|meta| meta.len())
            .sum::<u64>();
        living += usize::from(file_lock::is_locked(&paths[0]) == Some(true));
    }
    (bytes, living)
}

fn numbers(files: &Files) -> Vec<usize> {
    let paths = open::entries(&files.journals).unwrap_or_default();
    let number = |path: &PathBuf| path.file_name()?.to_str()?.strip_suffix(".a")?.parse().ok();
    let mut numbers: Vec<usize> = paths.iter().filter_map(number).collect();
    numbers.sort_unstable();
    numbers
}

/// Reads the records of a file that was just opened, and returns their length in bytes.
fn read(mut file: &File) -> std::io::Result<(Vec<Record>, u64)> {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(decode_all(&bytes))
}
