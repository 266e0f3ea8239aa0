//! Estimates how long a branch will stay in the queue, from how long recent checks took.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::ids::Id;

use crate::submission::{State, Submission};

/// A larger batch would save few checks, and each failure would cost more of them.
pub(crate) const MAX_BATCH: usize = 4;

/// How many recent checks an estimate is based on.
const MAX_SAMPLES: usize = 5;
/// Once a check has taken this many times as long as usual, earlier checks say nothing about it.
const MAX_OVERRUN: u32 = 3;
/// A check that's due is expected to need another tenth of the time that it's had.
const OVERDUE_DIVISOR: u32 = 10;
const MIN_ESTIMATE: Duration = Duration::from_secs(1);

/// The durations of the latest checks for each target, oldest first.
fn durations_file(queue_dir: &Path) -> CacheFile<BTreeMap<String, Vec<Duration>>> {
    CacheFile::new(queue_dir.join("check-durations"))
}

/// Remembers how long a check took to pass. Failed checks often stop early, so they aren't counted.
pub(super) fn record_duration(queue_dir: &Path, target: &str, duration: Duration) {
    durations_file(queue_dir).update(|durations| {
        let recent = durations.entry(target.to_owned()).or_default();
        recent.push(duration);
        recent.drain(..recent.len().saturating_sub(MAX_SAMPLES));
    });
}

/// Returns the median duration of a target's recent checks, if it has had any.
pub(super) fn typical_duration(queue_dir: &Path, target: &str) -> Option<Duration> {
    let mut recent = durations_file(queue_dir).read().remove(target)?;
    recent.sort();
    recent.get(recent.len() / 2).copied()
}

/// Estimates the time until a submission lands, assuming that every check passes. `queue` has the active submissions in
/// order, and `elapsed` is the time that the running check has had.
pub(super) fn estimate_wait(
    id: &Id,
    queue: &[Submission],
    elapsed: Option<Duration>,
    typical: Duration,
) -> Option<Duration> {
    let own = queue.iter().find(|submission| submission.id == *id)?;
    if matches!(own.state, State::Delivering { .. }) {
        return Some(MIN_ESTIMATE);
    }

    let mut wait = match elapsed {
        Some(elapsed) => estimate_remaining(elapsed, typical)?,
        None => Duration::ZERO,
    };

    let mut unchecked: Vec<&Submission> = queue.iter().filter(|other| other.state == State::Queued).collect();
    while unchecked.iter().any(|other| other.id == *id) {
        remove_next_batch(&mut unchecked);
        wait = wait.saturating_add(typical);
    }
    Some(wait.max(MIN_ESTIMATE))
}

fn estimate_remaining(elapsed: Duration, typical: Duration) -> Option<Duration> {
    if elapsed > typical.saturating_mul(MAX_OVERRUN) {
        return None;
    }
    Some(typical.saturating_sub(elapsed).max(elapsed / OVERDUE_DIVISOR))
}

/// Removes the first submission, and those that will share its check.
fn remove_next_batch(queue: &mut Vec<&Submission>) {
    let head = queue.remove(0);

    let mut size = 1;
    queue.retain(|other| {
        let joins = size < MAX_BATCH && head.can_share_check_with(other);
        if joins {
            size += 1;
        }
        !joins
    });
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use agentcoord_git::CommitId;

    use super::*;
    use crate::submission::Options;
    use crate::target::{Delivery, Target};

    const TYPICAL: Duration = Duration::from_secs(100);

    /// Creates entries for branches called `0`, `1` and so on.
    fn entries(count: usize, delivery: &Delivery) -> Vec<Submission> {
        let entry = |number: usize| {
            let tip = CommitId::parse("a".repeat(40)).expect("a commit ID");
            let target = Target {
                branch: "main".to_owned(),
                delivery: delivery.clone(),
            };
            Submission::new(number.to_string(), tip, target, Options::default(), PathBuf::new())
        };
        (0..count).map(entry).collect()
    }

    /// Estimates each entry's wait in seconds. If `elapsed` is set, the first one's check has had that many seconds.
    fn waits(entries: &[Submission], elapsed: Option<u64>) -> Vec<Option<u64>> {
        let mut queue = entries.to_vec();
        if elapsed.is_some() {
            let by = queue[0].id.clone();
            queue[0].state = State::Checking { by, since: None };
        }

        let wait = |entry: &Submission| estimate_wait(&entry.id, &queue, elapsed.map(Duration::from_secs), TYPICAL);
        entries.iter().map(|entry| Some(wait(entry)?.as_secs())).collect()
    }

    #[test]
    fn waiting_branches_need_one_check_per_batch() {
        let queue = entries(6, &Delivery::Local);

        assert_eq!(waits(&queue, Some(30)), [70, 170, 170, 170, 170, 270].map(Some));
        assert_eq!(waits(&queue, None), [100, 100, 100, 100, 200, 200].map(Some));
    }

    #[test]
    fn branches_that_cannot_share_a_check_need_one_each() {
        let pull_requests = entries(3, &Delivery::PullRequest("origin".to_owned()));
        assert_eq!(waits(&pull_requests, None), [100, 200, 300].map(Some));

        let mut mixed = entries(3, &Delivery::Local);
        mixed[1].batch_key = "another check".to_owned();
        assert_eq!(waits(&mixed, None), [100, 200, 100].map(Some));
    }

    #[test]
    fn branch_that_has_passed_needs_no_further_check() {
        let mut queue = entries(2, &Delivery::Local);
        let by = queue[0].id.clone();
        queue[0].state = State::Delivering { by, withdrawal: None };

        assert_eq!(waits(&queue, None), [1, 100].map(Some));
    }

    #[test]
    fn overdue_check_has_a_growing_estimate_and_then_none() {
        let queue = entries(1, &Delivery::Local);
        let estimates = [0, 90, 100, 200, 300, 301].map(|elapsed| waits(&queue, Some(elapsed))[0]);

        assert_eq!(estimates, [Some(100), Some(10), Some(10), Some(20), Some(30), None]);
    }

    #[test]
    fn typical_duration_is_the_median_of_the_latest_checks_of_one_target() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        assert_eq!(typical_duration(dir.path(), "main"), None);

        for seconds in [900, 900, 900, 900, 10, 500, 12, 11, 13] {
            record_duration(dir.path(), "main", Duration::from_secs(seconds));
        }

        assert_eq!(typical_duration(dir.path(), "main"), Some(Duration::from_secs(12)));
        assert_eq!(typical_duration(dir.path(), "release"), None);
    }
}
