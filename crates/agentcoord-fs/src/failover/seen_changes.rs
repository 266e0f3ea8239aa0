//! Tracks the last change that this host has seen in Redis when it keeps no journals. A server that's behind this point
//! has lost data.

use agentcoord_core::Result;
use agentcoord_core::ids::{Csn, Epoch};

use crate::ipc::watermarks::{Watermark, Watermarks};
use crate::namespace::Namespace;

/// The last change that any process on this host has seen in one epoch.
#[derive(Debug)]
pub struct SeenChanges {
    watermarks: Watermarks,
    epoch: Epoch,
}

impl SeenChanges {
    /// Opens the watermark for an epoch.
    ///
    /// # Errors
    /// Fails if the file can't be opened.
    pub fn open(namespace: &Namespace, epoch: Epoch) -> Result<Self> {
        Ok(Self {
            watermarks: Watermarks::open(&namespace.files().watermarks)?,
            epoch,
        })
    }

    /// Returns the last change, or `None` if this host hasn't seen any.
    #[must_use]
    pub fn last(&self) -> Option<Csn> {
        self.watermarks.get(Watermark::Seen, self.epoch)
    }

    /// Records a change, if it's the newest so far.
    pub fn add(&self, csn: Csn) {
        if self.last().is_none_or(|last| last < csn) {
            self.watermarks.set(Watermark::Seen, self.epoch, csn);
        }
    }
}
