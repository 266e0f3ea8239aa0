//! Decides what a run adds to the recent runs of its tag.

use agentcoord_core::agent::{ANY_TAG, RunEnding};
use agentcoord_util::duration::now_millis;

use crate::session::run_log::StartedRun;
use crate::task::{Fate, Task};

/// Describes a run of a worker with these tags. A team's runs aren't tracked, because it reports on them itself.
pub(super) fn start_run(task: &Task, tags: &[String]) -> Option<StartedRun> {
    let record = &task.detail().task;
    let tag = tags.iter().find(|tag| record.tags.contains(tag));

    (!record.facts().is_part_of_run()).then(|| StartedRun {
        tag: tag.map_or(ANY_TAG, String::as_str).to_owned(),
        task: task.short_id().to_owned(),
        since: now_millis(),
    })
}

pub(super) fn end_run(task: &Task, run: StartedRun, fate: &Fate, has_timed_out: bool) {
    let mut log = task.client().handlers().run_log.lock();
    let ending = match fate {
        Fate::Waiting(_) | Fate::Delegated => return log.record_advance(&run.tag),
        Fate::Completed => RunEnding::Completed,
        // It was put back, as in a deploy.
        Fate::Released(delay) if delay.is_zero() => return,
        Fate::Released(_) => RunEnding::Snoozed,
        _ if has_timed_out || fate.is_expired() => RunEnding::TimedOut,
        Fate::Retried(..) => RunEnding::Retried,
        Fate::Failed(_) | Fate::Dead(_) => RunEnding::Failed,
        Fate::Lost { .. } => RunEnding::Cancelled,
    };
    log.record_ending(run, ending);
}
