//! The parts of a replay's state that only last for one run.

use std::collections::{HashMap, HashSet};

use super::course::CallDigest;
use super::open_calls::Method;

/// The facts that are fixed for the whole run.
#[derive(Default)]
pub(crate) struct Context {
    /// The task's short ID.
    pub(crate) task: String,
    pub(crate) attempt: u32,
    /// Whether a worker runs the handler, and so can run it again.
    pub(crate) is_in_worker: bool,
}

/// How close a run is to its end.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    #[default]
    Loading,
    /// It has only repeated what earlier runs did.
    Replaying,
    Acting,
    /// The worker is stopping the handler, so whatever now happens to a step isn't a failure.
    Interrupted,
    /// The handler has failed. Its running steps may finish, but no others may start.
    Draining,
}

/// The names that this run's calls have had.
#[derive(Default)]
pub(super) struct Names {
    /// How many calls have had each name.
    pub(super) tries: HashMap<String, u32>,
    /// Those that can't be used again. A step gives its name back if it fails.
    pub(super) taken: HashSet<String>,
    /// The taken names that earlier runs hadn't saved.
    pub(super) new: HashMap<String, Method>,
    pub(super) ended: HashSet<String>,
}

/// How this run's waits have turned out.
#[derive(Default)]
pub(super) struct Outcomes {
    /// The wait that returned each denied approval and incomplete subtask, by its short ID.
    pub(super) unsuccessful: HashMap<String, String>,
    pub(super) rejected: HashSet<String>,
    /// The ID and the name of each call whose message hasn't fitted its type.
    pub(super) misfits: Vec<(String, String)>,
}

/// How this run's Python steps compare with the saved ones.
#[derive(Default)]
pub(super) struct Course {
    /// How many calls have had each digest.
    pub(super) digest_counts: HashMap<CallDigest, u32>,
    /// The saved calls whose arguments have changed, and now match another saved call's.
    pub(super) moved: Vec<String>,
}

/// How this run's deliveries have gone.
#[derive(Default)]
pub(crate) struct Turns {
    pub(super) last_delivery_at: u64,
    /// Whether a stall has made it skip or overtake a call.
    pub(crate) has_given_up_waiting: bool,
    /// Whether it has skipped a call although nothing was keeping the handler from making it.
    pub(super) has_unexplained_skip: bool,
}
