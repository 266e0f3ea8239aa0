//! How far this host has or knows the log of Redis: small marks in a file that all its processes share.
//!
//! A mark can lag but never leads. Two processes that write at once may set it back, which only costs repeated events.

use std::fs::File;
use std::path::Path;

use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_system::files::FileExt;

use crate::error::Fault;
use crate::open;

/// Bytes of a mark: epoch, csn, and a checksum of both.
const MARK: usize = 24;

#[derive(Debug)]
pub(crate) struct Watermarks {
    file: File,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Watermark {
    /// The last event that the journals and the replica have together.
    Known = 0,
    /// The last event that the replica has committed.
    Replica = 1,
    /// The last event that an answer has shown, when this host keeps no journals.
    Seen = 2,
}

impl Watermarks {
    pub(crate) fn open(path: &Path) -> Result<Self, Fault> {
        Ok(Self {
            file: open::file(path)?,
        })
    }

    /// Returns the mark of an epoch; none when the mark belongs to another epoch, is torn, or was not written yet.
    pub(crate) fn get(&self, mark: Watermark, epoch: Epoch) -> Option<Csn> {
        let mut bytes = [0; MARK];
        self.file.read_exact_at(&mut bytes, mark as u64 * MARK as u64).ok()?;
        let number = |at: usize| bytes[at..at + 8].try_into().map(u64::from_le_bytes).unwrap_or_default();
        let (of, csn, sum) = (number(0), number(8), number(16));
        (of == epoch.0 && sum == check(of, csn)).then_some(Csn(csn))
    }

    /// Sets a mark. A failed write is ignored, because the mark then only lags.
    pub(crate) fn set(&self, mark: Watermark, epoch: Epoch, csn: Csn) {
        let mut bytes = [0; MARK];
        for (at, number) in [epoch.0, csn.0, check(epoch.0, csn.0)].into_iter().enumerate() {
            bytes[at * 8..at * 8 + 8].copy_from_slice(&number.to_le_bytes());
        }
        drop(self.file.write_all_at(&bytes, mark as u64 * MARK as u64));
    }
}

/// Returns a checksum that changes with every single bit of the numbers, so that a mark mixed from two writes is
/// rejected.
fn check(epoch: u64, csn: u64) -> u64 {
    (epoch.rotate_left(32) ^ csn).wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_belong_to_their_epoch_and_a_torn_one_is_none() {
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
