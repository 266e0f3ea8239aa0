//! How each tag is doing, as `status`, the dashboard and the metrics show it.

use agentcoord::core::agent::{ANY_TAG, RunEnding};
use agentcoord::monitoring::attention::{Concern, MissingWorker, TagHealth};
use agentcoord_util::duration::format_short;
use indexmap::IndexMap;
use serde::Serialize;

use super::text::brief_list;
use super::{Stamp, ago};

const MAX_LISTED_TAGS: usize = 4;

#[derive(Clone, Debug, Serialize)]
pub struct TagView {
    pub tag: String,
    /// Why it looks unwell, if it does.
    pub concern: Option<String>,
    pub last_completed: Option<Stamp>,
    /// How many of its recent runs have ended in each way, and how many crashes have cut runs short.
    pub recent_runs: IndexMap<&'static str, u64>,
    /// Why the latest run that didn't complete has ended, and its task.
    pub latest_reason: Option<String>,
    pub latest_task: Option<String>,
    /// Its longest current run, as of the last heartbeat.
    pub running_task: Option<String>,
    pub running_for_ms: Option<u64>,
}

impl From<&TagHealth> for TagView {
    fn from(health: &TagHealth) -> Self {
        let recent = &health.recent;
        let count = |endings: &[RunEnding]| recent.runs.iter().filter(|run| endings.contains(&run.ending)).count();
        let counts = [
            ("completed", count(&[RunEnding::Completed])),
            ("failed", count(&[RunEnding::Retried, RunEnding::Failed])),
            ("snoozed", count(&[RunEnding::Snoozed])),
            ("timed_out", count(&[RunEnding::TimedOut])),
            ("cancelled", count(&[RunEnding::Cancelled])),
            ("crashed", recent.run_crashes.len()),
        ];

        let setback = health.setback.as_ref();
        let is_crashing = health.concern == Some(Concern::Crashing);
        let has_only_crashed = setback.is_none() && !recent.run_crashes.is_empty();
        let (latest_reason, latest_task) = match &health.concern {
            // An earlier failure has nothing to do with these.
            Some(Concern::Starving(_) | Concern::LongRun) => (None, None),
            _ if is_crashing || has_only_crashed => (
                Some(format!("{} was lost: {}", recent.crashed_worker, recent.crash_reason)),
                None,
            ),
            _ => setback
                .map(|setback| (setback.reason.clone(), setback.run.task.clone()))
                .unzip(),
        };

        let mut view = Self {
            tag: recent.tag.clone(),
            concern: None,
            last_completed: recent.completed_at.map(Stamp),
            recent_runs: counts.map(|(ending, number)| (ending, number as u64)).into(),
            latest_reason,
            latest_task,
            running_task: recent.running_task.clone(),
            running_for_ms: recent.running_for,
        };
        view.concern = health.concern.as_ref().and_then(|concern| view.describe(concern));
        view
    }
}

impl TagView {
    fn describe(&self, concern: &Concern) -> Option<String> {
        let symptom = match concern {
            Concern::Crashing => format!("its workers have crashed {} times", self.recent_runs["crashed"]),
            Concern::Unsuccessful => format!("of its last runs, {}", self.describe_runs()),
            Concern::FailingWorker(name) => format!("the last runs on {name} have all failed"),
            Concern::Snoozing => "its runs only snooze".to_owned(),
            Concern::Starving(since) => format!(
                "tasks have been ready for {}, but none has been run",
                format_short(Stamp::now().0.saturating_sub(*since))
            ),
            Concern::LongRun => format!(
                "{} has been running for {}",
                self.running_task.as_ref()?,
                format_short(self.running_for_ms?)
            ),
            _ => return None,
        };
        Some(match self.last_completed {
            Some(at) => format!("{symptom}; last completed {}", ago(at)),
            None => format!("{symptom}; no recent success"),
        })
    }

    /// Sums up its recent runs, as in `17 completed, 3 timed out`.
    pub fn describe_runs(&self) -> String {
        let present = self.recent_runs.iter().filter(|(_, number)| **number > 0);
        let parts = present.map(|(ending, number)| format!("{number} {}", ending.replace('_', " ")));
        Vec::from_iter(parts).join(", ")
    }
}

/// Returns what to call the tag of a worker, which may name none.
pub fn name_tag(tag: &str) -> &str {
    if tag == ANY_TAG { "(any tag)" } else { tag }
}

/// Says which tags no live worker takes, if there are any.
pub(crate) fn describe_missing_workers(missing: &[MissingWorker]) -> Option<String> {
    let describe = |worker: &MissingWorker| {
        let tasks = match worker.tag.as_str() {
            ANY_TAG => "tasks without a tag".to_owned(),
            tag => format!("`{tag}`"),
        };
        match &worker.requires[..] {
            [] => tasks,
            requires => format!("{tasks} with {}", requires.join(" and ")),
        }
    };

    let names = Vec::from_iter(missing.iter().map(describe));
    (!names.is_empty()).then(|| format!("no live worker takes {}", brief_list(&names, MAX_LISTED_TAGS)))
}
