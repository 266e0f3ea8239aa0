//! What a transaction still has to hand over before it commits, and how much more work it may do. The rest is left to
//! later ones.

use std::collections::{BTreeSet, VecDeque};

use crate::limits;
use crate::lock::LockPath;
use crate::workflow::{Origin, StoredKind, wait_key};

/// A freed lock path, and the index position from which its waiters still have to be checked.
#[derive(Clone, Debug)]
pub(crate) struct FreedPath {
    pub(crate) path: LockPath,
    pub(crate) from: Vec<u8>,
}

/// Something that has happened to a task or one of its waits, which matters to the rules for workflows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cue {
    /// The wait's approval has been decided, or one of its subtasks has finished or can never run.
    TargetEnded,
    /// One of the wait's subtasks may run after all.
    TargetRevived,
    /// The task has been cancelled, or completed by hand.
    Abandoned,
    /// It has been retried by hand, perhaps with `--resume`.
    Retried { resume: bool },
    /// It has failed while a rerun was waiting for it.
    Superseded,
    /// It's a chat, and has finished.
    ChatEnded,
}

/// One transaction's work budget, which locks and tasks share.
#[derive(Debug)]
pub(crate) struct PendingWork {
    /// The freed lock paths whose waiters still have to be checked.
    pub(crate) freed_paths: VecDeque<FreedPath>,
    /// How many more waiters this transaction may check, for these paths and for tasks.
    pub(crate) checks_left: usize,
    /// How many more seeks this transaction may make for tasks that have become ready.
    pub(crate) seeks_left: usize,
    /// The tags that have no waiting claims. No claim joins their wait queues until the very end of the transaction.
    pub(crate) empty_queues: BTreeSet<String>,
    /// Whether any pause is in effect, once this transaction has looked.
    pub(crate) has_pauses: Option<bool>,
    /// The cues that the rules for workflows still have to handle, each with its task's or its wait's key.
    pub(crate) cues: VecDeque<(Cue, String)>,
}

impl PendingWork {
    pub(crate) fn cue(&mut self, cue: Cue, key: &str) {
        let cue = (cue, key.to_owned());
        // Subtasks often finish in batches.
        if self.cues.back() != Some(&cue) {
            self.cues.push_back(cue);
        }
    }

    /// Leaves a cue for the wait that has created a subtask or an approval, if any.
    pub(crate) fn cue_wait(&mut self, cue: Cue, kind: StoredKind, origin: Option<Origin<'_>>) {
        if let Some(origin) = origin {
            self.cue(cue, &wait_key(origin.task, kind.word(), origin.step));
        }
    }
}

impl Default for PendingWork {
    fn default() -> Self {
        Self {
            freed_paths: VecDeque::new(),
            checks_left: limits::WORK_PER_STEP,
            seeks_left: limits::SEEKS_PER_STEP,
            empty_queues: BTreeSet::new(),
            has_pauses: None,
            cues: VecDeque::new(),
        }
    }
}
