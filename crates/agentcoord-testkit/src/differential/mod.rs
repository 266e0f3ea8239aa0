//! The differential test, which runs the same seeded random sequence of operations against the in-memory backend and
//! another backend.
//!
//! After each operation, it compares the responses, the shared state and the event. Periodically, and again at the end,
//! it compares every record, index entry and blob, and checks that derived data matches the records. This is what makes
//! it safe to have two implementations of the rules.

mod compare;
mod history;
mod known;
mod operations;
mod tasks;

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
use operations::{Asked, Generator, Next};

/// The number of operations between full comparisons.
const WHOLE: usize = 2_500;
/// The number of recent steps to include when reporting a difference.
const TOLD: usize = 25;

/// The environment variable that sets how many operations to run against a backend. They're split into sequences of at
/// most [`SEQUENCE`].
pub const OPERATIONS: &str = "AGENTCOORD_DIFFERENTIAL_OPERATIONS";
/// The environment variable that sets the first sequence's seed.
pub const SEED: &str = "AGENTCOORD_DIFFERENTIAL_SEED";
/// The maximum number of operations in a sequence, since full comparisons get slower as records accumulate.
pub const SEQUENCE: usize = 20_000;

/// Returns the sequences to run against a backend, as pairs of seed and operation count. By default there's one, which
/// starts from `seed` and whose length depends on the test [`size`]. [`OPERATIONS`] and [`SEED`] override this.
///
/// # Panics
/// If either variable isn't a number.
#[must_use]
pub fn sequences(seed: u64) -> Vec<(u64, usize)> {
    let named = |name: &str| {
        let text = std::env::var(name).ok()?;
        Some(
            text.parse::<u64>()
                .unwrap_or_else(|_| panic!("{name} is not a number: {text}")),
        )
    };
    let operations = named(OPERATIONS).map_or(size::pick(1_500, SEQUENCE), |n| {
        usize::try_from(n).unwrap_or(usize::MAX)
    });
    let first = named(SEED).unwrap_or(seed);
    let starts = (0..operations).step_by(SEQUENCE);
    (first..)
        .zip(starts)
        .map(|(seed, start)| (seed, SEQUENCE.min(operations - start)))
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
/// `moved` is called whenever the clock changes, to update a backend that has its own wall clock.
///
/// # Errors
/// Returns the first difference found.
pub async fn run<F, Moved>(
    engine: Arc<dyn Engine>,
    clock: Arc<ManualClock>,
    moved: F,
    seed: u64,
    operations: usize,
) -> Result<Report, Box<Difference>>
where
    F: Fn() -> Moved,
    Moved: Future<Output = ()>,
{
    let oracle = MemoryEngine::new(engine.epoch(), clock.clone(), Box::new(|_| {}));
    let mut generator = Generator::new(seed, engine.epoch());
    let mut comparison = Comparison::new(oracle, engine);
    let mut told = VecDeque::new();
    let (mut sent, mut verbs) = (0, BTreeMap::new());
    moved().await;
    while sent < operations {
        let next = generator.next(clock.read().wall);
        if told.len() == TOLD {
            told.pop_front();
        }
        told.push_back(next.clone());
        let found = match next {
            Next::Advance(ms) => {
                clock.advance(Duration::from_millis(ms));
                moved().await;
                continue;
            }
            Next::SetWall(ms) => {
                clock.set_wall_by(ms);
                moved().await;
                continue;
            }
            Next::Reboot(id, boot) => {
                clock.reboot(&id, boot);
                moved().await;
                continue;
            }
            Next::Ask(asked) => {
                sent += 1;
                comparison.know(&asked.call);
                let verb = asked.call.verb;
                match ask_both(&comparison, *asked, &mut generator).await {
                    Ok(is_outcome) => {
                        *verbs.entry(verb).or_default() += usize::from(is_outcome);
                        comparison.step().await
                    }
                    Err(what) => Err(what),
                }
            }
        };
        let found = match found {
            Ok(()) if sent % WHOLE == 0 || sent == operations => comparison.whole().await,
            found => found,
        };
        if let Err(what) = found {
            return Err(Box::new(Difference {
                seed,
                operation: sent,
                what,
                steps: told.iter().map(|next| format!("{next:?}")).collect(),
            }));
        }
    }
    let (csn, records) = comparison.size();
    Ok(Report {
        operations,
        done: verbs.values().sum(),
        verbs,
        csn,
        records,
    })
}

/// Sends one operation to both backends and compares the responses. Returns whether it was accepted.
async fn ask_both(comparison: &Comparison, asked: Asked, generator: &mut Generator) -> Result<bool, String> {
    let expected = comparison.oracle.step(asked.call.clone()).await;
    let actual = comparison.engine.step(asked.call.clone()).await;
    let told = |answer: &agentcoord_core::Result<Vec<u8>>| match answer {
        Ok(bytes) => (asked.read)(bytes),
        Err(e) => failure(e),
    };
    let expected_told = told(&expected);
    // Responses with different bytes can have the same content.
    if !matches!((&expected, &actual), (Ok(expected), Ok(actual)) if expected == actual) {
        let actual_told = told(&actual);
        if expected_told != actual_told {
            return Err(format!(
                "the state machine responded\n    {expected_told}\nbut the backend responded\n    {actual_told}"
            ));
        }
    }
    let is_outcome = expected_told.starts_with("Done");
    generator.answered(asked, &expected.unwrap_or_default());
    Ok(is_outcome)
}

/// Formats a failure. The cause of a permanent failure is omitted because it varies by backend.
fn failure(error: &Error) -> String {
    match error.disposition() {
        Disposition::Permanent => "a permanent failure".to_owned(),
        Disposition::Unavailable | Disposition::OutcomeUnknown => format!("a failure: {error:?}"),
    }
}
