//! The differential test, which runs the same seeded random sequence of operations against the in-memory backend and
//! another backend.
//!
//! After each operation, it compares the responses, the shared state and the event. Periodically, and again at the end,
//! it compares every record, index entry and blob, and checks that derived data matches the records. This is what makes
//! it safe to have two implementations of the rules.

mod chats;
mod compare;
mod flow;
mod history;
mod known;
mod known_workflows;
mod operations;
mod pacing;
mod tasks;
mod wait_invariants;
mod workflows;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::engine::Engine;
use agentcoord_core::error::{Disposition, Error};
use agentcoord_core::memory::MemoryEngine;
use agentcoord_core::time::Clock;

use crate::clock::ManualClock;
use crate::size;
use compare::Comparison;
use operations::{Action, Generator, Request};

/// The number of operations between full comparisons.
const FULL_COMPARISON_INTERVAL: usize = 2_500;
/// The number of recent steps to include when reporting a difference.
const CONTEXT_STEPS: usize = 25;

/// The environment variable that sets how many operations to run against a backend. They're split into sequences of at
/// most [`MAX_SEQUENCE_LENGTH`].
pub const OPERATIONS_VAR: &str = "AGENTCOORD_DIFFERENTIAL_OPERATIONS";
/// The environment variable that sets the first sequence's seed.
pub const SEED_VAR: &str = "AGENTCOORD_DIFFERENTIAL_SEED";
/// The maximum number of operations in a sequence, since full comparisons get slower as records accumulate.
pub const MAX_SEQUENCE_LENGTH: usize = 20_000;
/// The number of operations at the quick size.
pub const QUICK_SEQUENCE_LENGTH: usize = 2_200;
/// The number of operations at full size. Only a soak runs longer sequences.
const FULL_SEQUENCE_LENGTH: usize = 8_000;

/// Returns the sequences to run against a backend, as pairs of seed and operation count. By default there's one, which
/// starts from `seed` and whose length depends on the test [`size`]. [`OPERATIONS_VAR`] and [`SEED_VAR`] override this.
///
/// # Panics
/// If either variable isn't a number.
#[must_use]
pub fn sequences(seed: u64) -> Vec<(u64, usize)> {
    let read_number = |name: &str| {
        let text = std::env::var(name).ok()?;
        let number: u64 = text
            .parse()
            .unwrap_or_else(|_| panic!("{name} is not a number: {text}"));
        Some(number)
    };

    let operations = match read_number(OPERATIONS_VAR) {
        Some(count) => usize::try_from(count).unwrap_or(usize::MAX),
        None => size::pick(QUICK_SEQUENCE_LENGTH, FULL_SEQUENCE_LENGTH),
    };
    let first = read_number(SEED_VAR).unwrap_or(seed);

    let starts = (0..operations).step_by(MAX_SEQUENCE_LENGTH);
    (first..)
        .zip(starts)
        .map(|(seed, start)| (seed, MAX_SEQUENCE_LENGTH.min(operations - start)))
        .collect()
}

/// Statistics from a run that found no difference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// Operations sent to both backends.
    pub operations: usize,
    /// Responses that weren't refusals. A low proportion means the sequence didn't test much.
    pub done: usize,
    /// The number of these responses for each verb.
    pub verbs: BTreeMap<&'static str, usize>,
    /// How many tasks' waits each verb has ended.
    pub ended_waits: BTreeMap<String, usize>,
    /// How many times a task was put aside with several open waits.
    pub joint_waits: usize,
    /// How many times a chat has passed its unread messages on.
    pub passed_chats: usize,
    /// How many chats couldn't, and were listed instead.
    pub listed_chats: usize,
    /// How many questions got a reply.
    pub replies: usize,
    /// How many saved steps were pruned.
    pub pruned_steps: usize,
    /// How many cleanup tasks were created.
    pub cleanups: usize,
    /// How many retries had to wait for one.
    pub waits_for_cleanups: usize,
    /// How many steps were saved after their task had been cancelled.
    pub late_steps: usize,
    /// How many tasks have had a rerun merged into them.
    pub merges: usize,
    /// How many have had one queued behind them.
    pub successions: usize,
    /// How many tasks were parked.
    pub parked: usize,
    /// How many retries were refused because of undone or outdated work.
    pub refused_retries: usize,
    /// The last commit sequence number.
    pub csn: u64,
    /// The number of records at the end.
    pub records: usize,
}

/// The first difference between the two backends.
#[derive(Clone, Debug)]
pub struct Difference {
    /// The seed. Running `operation` operations with this seed reproduces the difference.
    pub seed: u64,
    /// The operation's number, starting at 1.
    pub operation: usize,
    /// The difference.
    pub what: String,
    /// The last steps of the sequence.
    pub steps: Vec<String>,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}, operation {}: {}", self.seed, self.operation, self.what)?;
        writeln!(f, "the last steps:")?;
        self.steps.iter().try_for_each(|step| writeln!(f, "  {step}"))
    }
}

/// Runs a sequence against both the in-memory backend and `engine`, which must be empty and use `clock`.
///
/// `on_clock_change` is called whenever the clock changes, to update a backend that has its own wall clock.
///
/// # Errors
/// Returns the first difference found.
pub async fn run<F, Fut>(
    engine: Arc<dyn Engine>,
    clock: Arc<ManualClock>,
    on_clock_change: F,
    seed: u64,
    operations: usize,
) -> Result<Report, Box<Difference>>
where
    F: Fn() -> Fut,
    Fut: Future<Output = ()>,
{
    let oracle = MemoryEngine::new(engine.epoch(), clock.clone(), Box::new(|_| {}));
    let mut generator = Generator::new(seed, engine.epoch());
    let mut comparison = Comparison::new(oracle, engine);
    let mut recent_steps = VecDeque::new();
    let mut sent = 0;
    let mut verbs = BTreeMap::new();

    on_clock_change().await;
    while sent < operations {
        let next = generator.next(clock.read().wall);
        if recent_steps.len() == CONTEXT_STEPS {
            recent_steps.pop_front();
        }
        recent_steps.push_back(next.clone());

        let result = match next {
            Action::Advance(ms) => {
                clock.advance(Duration::from_millis(ms));
                on_clock_change().await;
                continue;
            }
            Action::SetWall(ms) => {
                clock.set_wall_by(ms);
                on_clock_change().await;
                continue;
            }
            Action::Reboot(id, boot) => {
                clock.reboot(&id, boot);
                on_clock_change().await;
                continue;
            }
            Action::Send(encoded) => {
                sent += 1;
                comparison.track_keys(&encoded.call);
                let verb = encoded.call.verb;
                match send_to_both(&comparison, *encoded, &mut generator).await {
                    Ok(is_accepted) => {
                        *verbs.entry(verb).or_default() += usize::from(is_accepted);
                        comparison.compare_changes(|event| generator.known.observe(event)).await
                    }
                    Err(what) => Err(what),
                }
            }
        };

        let result = match result {
            Ok(()) if sent % FULL_COMPARISON_INTERVAL == 0 || sent == operations => comparison.compare_all().await,
            result => result,
        };
        if let Err(what) = result {
            return Err(Box::new(Difference {
                seed,
                operation: sent,
                what,
                steps: recent_steps.iter().map(|next| format!("{next:?}")).collect(),
            }));
        }
    }

    let (csn, records) = comparison.size();
    Ok(Report {
        operations,
        done: verbs.values().sum(),
        verbs,
        ended_waits: generator.known.workflows.ended_waits,
        joint_waits: generator.known.workflows.joint_waits,
        passed_chats: generator.known.workflows.passed_chats,
        listed_chats: generator.known.workflows.listed_chats.len(),
        replies: generator.known.workflows.replies,
        pruned_steps: generator.known.workflows.pruned_steps,
        cleanups: generator.known.cleanups.created,
        waits_for_cleanups: generator.known.cleanups.waited,
        late_steps: generator.known.late_steps,
        merges: generator.known.cleanups.merged.len(),
        successions: generator.known.cleanups.succeeded.len(),
        parked: generator.known.workflows.parked.len(),
        refused_retries: generator.known.workflows.refused_retries,
        csn,
        records,
    })
}

/// Sends one operation to both backends and compares the responses. Returns whether it was accepted.
async fn send_to_both(comparison: &Comparison, encoded: Request, generator: &mut Generator) -> Result<bool, String> {
    let expected = comparison.oracle.step(encoded.call.clone()).await;
    let actual = comparison.engine.step(encoded.call.clone()).await;

    let format_response = |response: &agentcoord_core::Result<Vec<u8>>| match response {
        Ok(bytes) => (encoded.format_response)(bytes),
        Err(e) => format_failure(e),
    };
    let expected_text = format_response(&expected);

    // Responses with different bytes can have the same content.
    if !matches!((&expected, &actual), (Ok(expected), Ok(actual)) if expected == actual) {
        let actual_text = format_response(&actual);
        if expected_text != actual_text {
            return Err(format!(
                "the state machine responded\n    {expected_text}\nbut the backend responded\n    {actual_text}"
            ));
        }
    }

    let is_accepted = expected_text.starts_with("Done");
    generator.known.workflows.refused_retries += usize::from(expected_text.contains("UnsafeRetry"));
    generator.record_response(encoded, &expected.unwrap_or_default());
    Ok(is_accepted)
}

/// Formats a failure. The cause of a permanent failure is omitted because it varies by backend.
fn format_failure(error: &Error) -> String {
    match error.disposition() {
        Disposition::Permanent => "a permanent failure".to_owned(),
        Disposition::Unavailable | Disposition::OutcomeUnknown => format!("a failure: {error:?}"),
    }
}
