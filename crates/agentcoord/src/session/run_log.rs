//! Remembers how a session's recent runs have ended, for the heartbeats to report.

use std::collections::BTreeMap;
use std::time::Duration;

use agentcoord_core::agent::{EndedRun, RunEnding, TagRuns};
use agentcoord_core::limits;
use agentcoord_core::time::WallMs;
use agentcoord_util::duration::now_millis;
use tokio::time::Instant;

/// The shortest time between two reports. A busy worker sends heartbeats more often than that.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// A run that a worker has started.
#[derive(Clone)]
pub(crate) struct StartedRun {
    /// The worker's tag that it counts for.
    pub(crate) tag: String,
    pub(crate) task: String,
    pub(crate) since: WallMs,
}

#[derive(Default)]
pub(crate) struct RunLog {
    by_tag: BTreeMap<String, TagRuns>,
    reported_at: Option<Instant>,
}

impl RunLog {
    /// Records that one of a tag's runs has got somewhere.
    pub(crate) fn record_advance(&mut self, tag: &str) {
        let runs = entry(&mut self.by_tag, tag);
        runs.advanced_at = Some(now_millis());
        runs.failing_since = None;
    }

    pub(crate) fn record_ending(&mut self, run: StartedRun, ending: RunEnding) {
        if ending == RunEnding::Completed {
            self.record_advance(&run.tag);
        }

        let now = now_millis();
        let runs = entry(&mut self.by_tag, &run.tag);
        if ending == RunEnding::Completed {
            runs.completed_at = Some(now);
        } else if ending.is_failure() {
            runs.failing_since.get_or_insert(now);
        }
        let took = now.saturating_sub(run.since);
        runs.runs.push(EndedRun::from((now, ending, run.task, took)));
        runs.trim();
    }

    /// Builds the report for a heartbeat, unless the last one is recent.
    pub(super) fn take_report(&mut self, running: &[StartedRun]) -> Vec<TagRuns> {
        if self.reported_at.is_some_and(|at| at.elapsed() < REPORT_INTERVAL) {
            return Vec::new();
        }

        // A tag stays in the report once it has been in one, so that its current run is cleared.
        for run in running {
            entry(&mut self.by_tag, &run.tag);
        }
        let now = now_millis();
        let mut report = self.list();
        for runs in &mut report {
            let own = running.iter().filter(|run| run.tag == runs.tag);
            let longest = own.min_by_key(|run| run.since);
            runs.running_task = longest.map(|run| run.task.clone());
            runs.running_for = longest.map(|run| now.saturating_sub(run.since));
            runs.reported_at = Some(now);
        }

        self.reported_at = (!report.is_empty()).then(Instant::now);
        report
    }

    pub(super) fn list(&self) -> Vec<TagRuns> {
        self.by_tag.values().take(limits::CLAIM_TAGS).cloned().collect()
    }
}

fn entry<'a>(by_tag: &'a mut BTreeMap<String, TagRuns>, tag: &str) -> &'a mut TagRuns {
    by_tag.entry(tag.to_owned()).or_insert_with(|| {
        let mut runs = TagRuns::default();
        tag.clone_into(&mut runs.tag);
        runs
    })
}
