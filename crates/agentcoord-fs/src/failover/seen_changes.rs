//! The last change that this host knows of a Redis without journals. A server that knows less has lost data.

use agentcoord_core::Result;
use agentcoord_core::ids::{Csn, Epoch};

use super::watermarks::{Watermark, Watermarks};
use crate::namespace::Namespace;

/// The last change of one epoch that any process of this host has seen.
#[derive(Debug)]
pub struct SeenChanges {
    watermarks: Watermarks,
    epoch: Epoch,
}

impl SeenChanges {
    /// Opens the mark of an epoch.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn open(namespace: &Namespace, epoch: Epoch) -> Result<Self> {
        Ok(Self {
            watermarks: Watermarks::open(&namespace.files().watermarks)?,
            epoch,
        })
    }

    /// Returns the last change; none when this host has seen none.
    #[must_use]
    pub fn last(&self) -> Option<Csn> {
        self.watermarks.get(Watermark::Seen, self.epoch)
    }

    /// Records a change, if it is the last one.
    pub fn add(&self, csn: Csn) {
        if self.last().is_none_or(|last| last < csn) {
            self.watermarks.set(Watermark::Seen, self.epoch, csn);
        }
    }
}
