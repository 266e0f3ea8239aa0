//! Generates a plan from a seed: how long each task takes, what it depends on, and what goes wrong with it.

use std::collections::BTreeSet;
use std::time::Duration;

use agentcoord_team::scripted::Step;
use agentcoord_testkit::random::Random;

/// How long the project's check takes.
pub(super) const CHECK: Duration = Duration::from_secs(2);
/// How long it takes an agent to resolve a conflict or fix a failed check.
const REWORK: Duration = Duration::from_secs(4);

/// The check fails if a file's name ends with this.
pub(super) const BUG_SUFFIX: &str = ".bug";
/// The file with a line for each turn: the task's number and the seconds that it took.
pub(super) const TURNS: &str = "turns";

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
    /// Creates a task that takes no time, and that nothing goes wrong with.
    pub(super) fn instant(number: usize) -> Self {
        Self {
            number,
            work: Duration::ZERO,
            depends_on: None,
            shared_file: None,
            has_bug: false,
        }
    }

    /// The task's title, which is also its branch, its commit's subject and the file that it adds.
    pub(super) fn name(&self) -> String {
        format!("task-{}", self.number)
    }

    /// Lists what an agent does in each kind of turn. Every turn is recorded in [`TURNS`].
    pub(super) fn scripts(&self) -> [(Step, String); 3] {
        let name = self.name();
        let turn = |length: Duration, script: &str| {
            let seconds = length.as_secs_f64();
            format!(
                "sleep {seconds}\necho {} {seconds} >> \"${{0%/*}}/../{TURNS}\"\n{script}\n",
                self.number
            )
        };

        let mut work = format!("echo {name} > {name}\n");
        if let Some(number) = self.depends_on {
            work += &format!("test -e task-{number}\n");
        }
        if self.has_bug {
            work += &format!("touch {name}{BUG_SUFFIX}\n");
        }

        let mut resolve = "false".to_owned();
        if let Some(file) = &self.shared_file {
            work += &format!("echo \"$(cat {file}) {name}\" > {file}\n");
            resolve = format!("echo tasks: $(sed -n 's/^tasks://p' {file}) > {file}");
        }

        [
            (Step::Work, turn(self.work, &work)),
            (Step::Fix, turn(REWORK, &format!("rm {name}{BUG_SUFFIX}"))),
            (Step::Resolve, turn(REWORK, &resolve)),
        ]
    }
}

/// Returns the least time in seconds that a plan could take, given how long was spent on each task.
pub(super) fn lower_bound(plan: &[Task], seconds_spent: &[f64], agents: usize) -> f64 {
    let mut finishes: Vec<f64> = Vec::new();
    for (task, seconds) in plan.iter().zip(seconds_spent) {
        finishes.push(task.depends_on.map_or(0.0, |number| finishes[number]) + seconds);
    }

    let shared_evenly = seconds_spent.iter().sum::<f64>() / agents as f64;
    finishes.into_iter().fold(shared_evenly, f64::max) + CHECK.as_secs_f64()
}

/// Generates a plan in which a quarter of the tasks have a dependency, a third share a line with another task, and one
/// in eight fails its check.
pub(super) fn generate(count: usize, seed: u64) -> Vec<Task> {
    let mut random = Random::new(seed);
    let mut plan: Vec<Task> = (0..count)
        .map(|number| Task {
            // Three to eight times the check, which blocks three agents about as much as we've seen with real ones.
            work: CHECK * 3 + CHECK.mul_f64(random.below(501) as f64 / 100.0),
            ..Task::instant(number)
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
