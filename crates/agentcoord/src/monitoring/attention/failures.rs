//! Reads the recent failures, and groups them by cause.

use std::collections::HashMap;

use crate::flow::causes;
use agentcoord_core::record::TaskRecord;
use agentcoord_core::table::Keyed;
use agentcoord_core::time::WallMs;
use agentcoord_core::workflow::FailureSite;
use agentcoord_core::{Result, Store};
use agentcoord_util::duration;

/// How long a failed task needs attention.
const RECENT_FAILURE_MS: u64 = 24 * 3_600_000;
/// How many failures are read. Older ones are only counted.
const MAX_READ: usize = 10_000;
const MAX_READ_BRIEFLY: usize = 500;

/// One or more tasks that have failed within the last day, with the same cause.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailureGroup {
    /// Identifies the cause, however many tasks have it.
    pub cause: String,
    /// What their errors have in common, with a `*` for each word that differs.
    pub error: String,
    /// Their short IDs and when they failed, newest first.
    pub tasks: Vec<(String, WallMs)>,
    /// Where they failed, as far as that's the same for all.
    pub site: FailureSite,
    /// The first tag that they all have.
    #[doc(hidden)]
    pub tag: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct RecentFailures {
    pub(super) since: WallMs,
    /// Newest first.
    pub(super) tasks: Vec<(Keyed<TaskRecord>, FailureSite)>,
    pub(super) unread: usize,
}

impl RecentFailures {
    pub(super) async fn refresh(self, store: &Store, is_brief: bool) -> Result<Self> {
        let attempt = |task: &TaskRecord| (task.id.clone(), task.failed_attempts);
        let (known, mut sites): (Vec<_>, HashMap<_, _>) = self
            .tasks
            .into_iter()
            .map(|(task, site)| {
                let key = attempt(&task);
                (task, (key, site))
            })
            .unzip();

        let since = duration::now_millis().saturating_sub(RECENT_FAILURE_MS);
        let limit = if is_brief { MAX_READ_BRIEFLY } else { MAX_READ };
        let (tasks, unread) = store.refresh_failures(since, limit, known).await?;

        let mut new: Vec<&TaskRecord> = tasks.iter().map(|task| &task.record).collect();
        new.retain(|task| !sites.contains_key(&attempt(task)));
        let new_sites = store.failure_sites(&new).await?;
        sites.extend(new.into_iter().map(attempt).zip(new_sites));

        let with_site = |task: Keyed<TaskRecord>| {
            let site = sites.remove(&attempt(&task)).unwrap_or_default();
            (task, site)
        };
        Ok(Self {
            since,
            tasks: tasks.into_iter().map(with_site).collect(),
            unread,
        })
    }

    /// Groups the failures, largest group first. A team's tasks are left out, since each is a different piece of work.
    pub(super) fn group(&self) -> Vec<FailureGroup> {
        let mut by_cause: HashMap<String, Vec<_>> = HashMap::new();
        for (task, site) in &self.tasks {
            if !site.is_rejected && !task.facts().is_part_of_run() {
                by_cause
                    .entry(causes::identify_cause(error_of(task)))
                    .or_default()
                    .push((task, site));
            }
        }
        let mut by_cause = Vec::from_iter(by_cause);
        by_cause.sort_by_key(|(_, members)| std::cmp::Reverse((members.len(), members[0].0.seq)));

        let mut groups = Vec::new();
        for (cause, members) in &by_cause {
            let error = causes::merge(members.iter().map(|(task, _)| error_of(task)));
            let mut site = members[0].1.clone();
            for (_, other) in members {
                site.step.take_if(|step| other.step.as_ref() != Some(step));
                site.location
                    .take_if(|location| other.location.as_ref() != Some(location));
            }
            let is_shared = |tag: &String| members.iter().all(|(task, _)| task.tags.contains(tag));
            groups.push(FailureGroup {
                cause: cause.clone(),
                error,
                tasks: members
                    .iter()
                    .map(|(task, _)| (task.key.clone(), task.completed_at.unwrap_or(0)))
                    .collect(),
                site,
                tag: members[0].0.tags.clone().into_iter().find(is_shared),
            });
        }
        groups
    }
}

fn error_of(task: &TaskRecord) -> &str {
    task.error.as_deref().unwrap_or_default()
}
