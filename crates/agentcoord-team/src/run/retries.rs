//! Puts a task back after a failure that isn't its fault, and stops the run if such failures last.

use std::time::Duration;

use agentcoord::core::task::TaskReason;
use agentcoord_git::CommitId;

use crate::error::{Result, TeamError};
use crate::event::{Event, Stop, TaskName};
use crate::run::outages::Cause;
use crate::run::{RETRY_DELAY, Release, Run};
use crate::tasks::to_note;

impl Run {
    /// Returns where the target is, after fetching it if it has a remote.
    pub(crate) fn fetch_target(&self) -> Result<CommitId> {
        let refs = &self.team.refs;
        let target = self.land_context().target(false)?;

        if let Err(error) = target.fetch(refs.git(), &self.time_limit()) {
            // Git fails in the same way if the branch is gone. If it can't tell us that either, the remote is down.
            if let Ok(false) = refs.is_on_remote(&target.branch, &self.time_limit()) {
                return Err(TeamError::BranchGone(target.branch));
            }
            return Err(TeamError::RemoteUnavailable(Box::new(error)));
        }
        self.outages.record_success(Cause::Remote);
        self.find_target()
    }

    /// Decides how to end the claim on a task that has run into an error. It keeps its tries in any case.
    pub(crate) fn recover_from(&self, task: &TaskName, error: &TeamError) -> Release {
        let cause = match error {
            // Stopping interrupts whatever is running.
            _ if self.is_stopping() => return Release::Requeue,
            _ if error.is_temporary() => return Release::Snooze(RETRY_DELAY, error.to_string(), TaskReason::Plain),
            TeamError::RemoteUnavailable(_) => Cause::Remote,
            TeamError::SetupFails { has_passed: true, .. } => Cause::Setup,
            TeamError::SetupFails { has_passed: false, .. } => Cause::UnprovenSetup,
            _ => Cause::Other,
        };
        self.postpone(task, cause, &error.to_string())
    }

    /// Puts a task back for a while, or stops the run if the cause has been failing for too long.
    pub(crate) fn postpone(&self, task: &TaskName, cause: Cause, reason: &str) -> Release {
        let reason = to_note(reason);
        let max_pause = self.team.options.limits.pause;

        let Some(pause) = self.outages.record_failure(cause, max_pause) else {
            self.stop(Some(Stop::Outage(reason)));
            return Release::Requeue;
        };
        self.report(Event::PutBack {
            task: task.clone(),
            reason: format!("will be tried again: {reason}"),
        });
        // The queue counts in milliseconds.
        Release::Snooze(pause.max(Duration::from_millis(1)), reason, TaskReason::Plain)
    }
}
