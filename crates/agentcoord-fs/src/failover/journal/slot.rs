//! A journal slot, which alternates between two files. Its process keeps the first file locked until it exits.

use std::collections::HashSet;
use std::fs::File;
use std::io::Read;
use std::path::PathBuf;
use std::sync::Arc;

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
const TURN: u64 = 256 * 1_024;
/// The number of slots, which limits how many processes can run at once.
const SLOTS: usize = 65_536;

/// A locked slot.
#[derive(Debug)]
pub(super) struct Slot {
    number: usize,
    halves: [Half; 2],
    active: usize,
    /// The number of records appended since the slot was locked.
    appended: u64,
    /// Requests that have neither a reply nor a waiting caller, because the process exited or the caller gave up.
    in_doubt: HashSet<(Id, RequestNo)>,
}

#[derive(Debug)]
struct Half {
    file: Arc<LockFile>,
    path: PathBuf,
    end: u64,
    /// The latest epoch of its records.
    epoch: Epoch,
    /// The last event that's in the file, or that one of its requests may have caused.
    covers: Csn,
    /// That epoch's unanswered requests, including those about to be sent.
    open: HashSet<(Id, RequestNo)>,
}

impl Slot {
    /// Locks the first slot that no running process holds.
    pub(super) fn free(files: &Files) -> Result<Self> {
        // The directory may have been removed since the namespace was opened.
        open::directory(&files.journals)?;
        let free = (0..SLOTS).find_map(|number| Self::take(files, number).transpose());
        free.unwrap_or_else(|| Err(Error::unavailable("too many processes are using this workspace")))
    }

    /// Locks and returns the slots of processes that have exited.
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
        let second = open::lock_file(&paths[1])?;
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
        // A reply and its request can be in different files.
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

    /// Returns both files with their paths. The handles stay open independently of the slot.
    pub(super) fn files(&self) -> [(Arc<LockFile>, PathBuf); 2] {
        self.halves
            .each_ref()
            .map(|half| (Arc::clone(&half.file), half.path.clone()))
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

    /// Records that these requests are no longer in doubt, and that the log had reached `csn` by then.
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

    /// Empties any file that only has records from earlier epochs.
    pub(super) fn forget_before(&mut self, epoch: Epoch) {
        for half in self.halves.iter_mut().filter(|half| half.epoch < epoch) {
            half.empty();
        }
        let halves = &self.halves;
        self.in_doubt
            .retain(|request| halves.iter().any(|half| half.open.contains(request)));
    }

    /// Empties any file whose events are all in the replica.
    pub(super) fn forget_replicated(&mut self, replica: Csn) {
        for half in self.halves.iter_mut().filter(|half| half.may_go(Some(replica))) {
            half.empty();
        }
    }

    /// Appends a record. `replica` returns the replica's last event in the record's epoch, if that's known.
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

    /// Records that a request got its reply. Its file can be emptied once the replica has any events that the request
    /// may have caused.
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
    /// Loads a file, and returns the replies in it.
    fn load(file: LockFile, path: PathBuf) -> Result<(Self, Vec<Answered>)> {
        let (records, end) = read(&file).map_err(Fault::io("read", &path))?;
        let mut half = Self {
            file: Arc::new(file),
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
        // The next record overwrites whatever a failed write leaves behind. Until then, readers stop at the bad
        // checksum.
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
        // If this fails, the old records remain. That's harmless, because either their epoch is over or their events
        // have already been applied.
        if self.file.set_len(0).is_ok() {
            (self.end, self.epoch, self.covers) = (0, Epoch(0), Csn(0));
            self.open.clear();
        }
    }
}

/// Reads the records in every slot, including the slots of running processes.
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

/// Returns the total size of the slots in bytes, and how many are held by running processes.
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

/// Reads the records of a newly opened file, and returns them with their total length in bytes.
fn read(mut file: &File) -> std::io::Result<(Vec<Record>, u64)> {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(decode_all(&bytes))
}
