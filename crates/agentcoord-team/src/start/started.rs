//! What a start hands over to the runner.

use agentcoord::CoordinationClient;
use agentcoord::lock::FileLock;
use agentcoord_system::locks::LockFile;

use crate::record::RunRecord;
use crate::team::Team;

/// A run whose target, record and tasks are in place, so that it can be [`run`](crate::runner::run()).
#[derive(Debug)]
pub struct StartedRun {
    pub(crate) team: Team,
    pub(crate) baseline: Baseline,
    pub(crate) locks: RunLocks,
}

impl StartedRun {
    /// Returns the team that has started it.
    pub fn team(&self) -> &Team {
        &self.team
    }
}

/// How things stood when a run started. Later outcomes are in the queue, and in the stored record.
#[derive(Debug)]
pub(crate) struct Baseline {
    pub(crate) record: RunRecord,
    /// Whether the last run had ended, and there was nothing new to do.
    pub(crate) is_over: bool,
    /// The titles of the open items that count as done, because they were before the plan was edited.
    pub(crate) carried_over: Vec<String>,
}

/// The locks that show others that the plan is being run.
#[derive(Debug)]
pub(crate) struct RunLocks {
    /// Keeps out other commands in this clone, until it's dropped.
    _runner: LockFile,
    /// The shared lock that other machines look for, and its session. It's only needed with a remote.
    presence: Option<(FileLock, CoordinationClient)>,
}

impl RunLocks {
    pub(crate) fn new(runner: LockFile, presence: Option<(FileLock, CoordinationClient)>) -> Self {
        Self {
            _runner: runner,
            presence,
        }
    }

    /// Shows other machines that this one has stopped.
    pub(crate) async fn release_presence(&self) {
        if let Some((_, session)) = &self.presence {
            // The session ends with this process in any case.
            drop(session.close().await);
        }
    }
}
