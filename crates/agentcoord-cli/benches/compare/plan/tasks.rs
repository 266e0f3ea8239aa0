//! Generates a plan from a seed: how long each task takes, what it depends on, and what goes wrong with it.

use std::collections::BTreeSet;
use std::time::Duration;

use agentcoord_testkit::random::Random;

/// How long the project's check takes.
pub(super) const CHECK: Duration = Duration::from_secs(2);
/// How long it takes an agent to resolve a conflict or fix a failed check.
pub(super) const REWORK: Duration = Duration::from_secs(4);

pub(super) struct Task {
    pub(super) number: usize,
    pub(super) work: Duration,
    pub(super) depends_on: Option<usize>,
    /// A one-line file that a neighboring task also changes. They conflict unless one lands before the other starts.
    pub(super) shared_file: Option<String>,
    /// Whether the first attempt fails the check.
    pub(super) has_bug: bool,
}

impl Task {
    /// The task's title, which is also its branch, its commit's subject and the file that it adds.
    pub(super) fn name(&self) -> String {
        format!("task-{}", self.number)
    }
}

/// Generates a plan in which a quarter of the tasks have a dependency, a third share a line with another task, and one
/// in eight fails its check.
pub(super) fn generate(count: usize, seed: u64) -> Vec<Task> {
    let mut random = Random::new(seed);
    let mut plan: Vec<Task> = (0..count)
        .map(|number| Task {
            number,
            // Three to eight times the check, which blocks three agents about as much as we've seen with real ones.
            work: CHECK * 3 + CHECK.mul_f64(random.below(501) as f64 / 100.0),
            depends_on: None,
            shared_file: None,
            has_bug: false,
        })
        .collect();

    for earlier in choose(&mut random, count / 4, count - 1) {
        plan[earlier + 1].depends_on = Some(random.below(earlier + 1));
    }
    for pair in choose(&mut random, count / 6, count / 2) {
        for task in &mut plan[2 * pair..2 * pair + 2] {
            task.shared_file = Some(format!("shared-{pair}"));
        }
    }
    for number in choose(&mut random, count.div_ceil(8), count) {
        plan[number].has_bug = true;
    }
    plan
}

/// Picks `count` different numbers below `limit`.
fn choose(random: &mut Random, count: usize, limit: usize) -> BTreeSet<usize> {
    let mut chosen = BTreeSet::new();
    while chosen.len() < count {
        chosen.insert(random.below(limit));
    }
    chosen
}
