//! What a step still has to hand over before it commits, and how much more work it may do. The rest is left to later
//! steps.

use std::collections::{BTreeSet, VecDeque};

use crate::limits;
use crate::lock::LockPath;

/// A freed lock path, and the index position from which its waiters still have to be checked.
#[derive(Clone, Debug)]
pub(crate) struct FreedPath {
    pub(crate) path: LockPath,
    pub(crate) from: Vec<u8>,
}

/// One step's work budget, which locks and tasks share.
#[derive(Debug)]
pub(crate) struct PendingWork {
    /// The freed lock paths whose waiters still have to be checked.
    pub(crate) freed_paths: VecDeque<FreedPath>,
    /// How many more waiters this step may check, for these paths and for tasks.
    pub(crate) checks_left: usize,
    /// How many more seeks this step may make for tasks that have become ready.
    pub(crate) seeks_left: usize,
    /// The tags that have no waiting claims. No claim joins their wait queues until the very end of the step.
    pub(crate) empty_queues: BTreeSet<String>,
}

impl Default for PendingWork {
    fn default() -> Self {
        Self {
            freed_paths: VecDeque::new(),
            checks_left: limits::WORK_PER_STEP,
            seeks_left: limits::SEEKS_PER_STEP,
            empty_queues: BTreeSet::new(),
        }
    }
}
