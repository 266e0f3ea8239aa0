//! Watermarks that track how much of the event log this host has seen, stored or synced. All its processes share them
//! in one file.
//!
//! A watermark can lag behind, but it never runs ahead. Concurrent writes may move it back, which only causes some
//! events to be repeated.

use std::fs::File;
use std::path::Path;

use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_system::files::FileExt;

use crate::error::Fault;
use crate::open;

/// The size of a watermark in bytes: an epoch, a CSN, and a checksum of both, each a little-endian `u64`.
const WATERMARK_BYTES: usize = 24;

#[derive(Debug)]
pub(crate) struct Watermarks {
    file: File,
}

/// The kinds of watermark, numbered by their position in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Watermark {
    /// The last event that the journals and the replica cover between them.
    Known = 0,
    /// The last event that the replica has committed.
    Replica = 1,
    /// The last event seen in a reply, if this host keeps no journals.
    Seen = 2,
    /// The last event that's known to be on the disk.
    Synced = 3,
    /// The last event that a failed sync should have covered.
    SyncFailed = 4,
}

impl Watermark {
    fn file_offset(self) -> u64 {
        self as u64 * WATERMARK_BYTES as u64
    }
}

impl Watermarks {
    pub(crate) fn open(path: &Path) -> Result<Self, Fault> {
        Ok(Self {
            file: open::file(path)?,
        })
    }

    /// Returns an epoch's watermark, or `None` if it belongs to another epoch, is torn, or hasn't been written yet.
    pub(crate) fn get(&self, mark: Watermark, epoch: Epoch) -> Option<Csn> {
        let mut bytes = [0; WATERMARK_BYTES];
        self.file.read_exact_at(&mut bytes, mark.file_offset()).ok()?;

        let (fields, _) = bytes.as_chunks::<8>();
        let stored_epoch = u64::from_le_bytes(fields[0]);
        let csn = u64::from_le_bytes(fields[1]);
        let stored_checksum = u64::from_le_bytes(fields[2]);

        let is_valid = stored_epoch == epoch.0 && stored_checksum == checksum(stored_epoch, csn);
        is_valid.then_some(Csn(csn))
    }

    /// Sets a watermark. A failed write is safe to ignore, because it only makes the watermark lag.
    pub(crate) fn set(&self, mark: Watermark, epoch: Epoch, csn: Csn) {
        let fields = [epoch.0, csn.0, checksum(epoch.0, csn.0)].map(u64::to_le_bytes);
        drop(self.file.write_all_at(fields.as_flattened(), mark.file_offset()));
    }
}

/// Returns a checksum that depends on every bit of both numbers, so that a mix of two writes is rejected. It's
/// never 0, so a part of the file that hasn't been written yet is rejected too.
fn checksum(epoch: u64, csn: u64) -> u64 {
    (epoch.rotate_left(32) ^ csn).wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watermark_is_ignored_if_torn_or_from_another_epoch() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("watermarks");
        let watermarks = Watermarks::open(&path).expect("a file");
        assert_eq!(watermarks.get(Watermark::Known, Epoch(7)), None);

        watermarks.set(Watermark::Known, Epoch(7), Csn(3));
        watermarks.set(Watermark::Replica, Epoch(7), Csn(2));
        assert_eq!(watermarks.get(Watermark::Known, Epoch(7)), Some(Csn(3)));
        assert_eq!(watermarks.get(Watermark::Replica, Epoch(7)), Some(Csn(2)));
        assert_eq!(watermarks.get(Watermark::Known, Epoch(8)), None);

        let torn = open::file(&path).expect("a file");
        torn.write_all_at(&9u64.to_le_bytes(), 8).expect("writable");
        assert_eq!(watermarks.get(Watermark::Known, Epoch(7)), None);
    }
}
