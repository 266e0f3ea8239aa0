//! How thorough the models and the randomized tests are. They're small and seeded by default, so that the test suite
//! finishes in minutes; `cargo xtask ci --all` runs them at full size.

use std::env::VarError;
use std::ops::Range;

/// The environment variable that selects the size: `quick`, which is the default, or `full`.
pub const SIZE_VAR: &str = "AGENTCOORD_TEST_SIZE";

/// Returns whether the tests run at full size.
#[must_use]
pub fn is_full() -> bool {
    match std::env::var(SIZE_VAR).as_deref() {
        Ok("full") => true,
        Ok("quick" | "") | Err(VarError::NotPresent) => false,
        other => panic!("{SIZE_VAR} must be `quick` or `full`, but is {other:?}"),
    }
}

/// Returns the value for the selected size.
pub fn pick<T>(quick: T, full: T) -> T {
    if is_full() { full } else { quick }
}

/// Returns the seeds of a randomized test, given how many it has at each size. They usually start at 0.
///
/// `AGENTCOORD_TEST_SEED` replays one seed, or is the first of `AGENTCOORD_TEST_SEEDS`. A soak has more, and fresh
/// ones.
#[must_use]
pub fn seeds(quick: u64, full: u64) -> Range<u64> {
    select_seeds(pick(quick, full), |name| {
        let text = std::env::var(name).ok()?;
        Some(
            text.parse()
                .unwrap_or_else(|_| panic!("{name} must be a number, but is {text:?}")),
        )
    })
}

fn select_seeds(usual: u64, read: impl Fn(&str) -> Option<u64>) -> Range<u64> {
    let (first, count) = match read("AGENTCOORD_TEST_SEED") {
        Some(seed) => (seed, 1),
        None => (
            read("AGENTCOORD_SOAK_SEED").unwrap_or(0),
            usual * read("AGENTCOORD_SOAK_SCALE").unwrap_or(1),
        ),
    };
    first..first + read("AGENTCOORD_TEST_SEEDS").unwrap_or(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_fixed_unless_a_replay_or_a_soak_chooses_them() {
        for (variables, expected) in [
            (&[][..], 0..3),
            (&[("TEST_SEED", 7)], 7..8),
            (&[("TEST_SEEDS", 500)], 0..500),
            (&[("TEST_SEED", 7), ("TEST_SEEDS", 2)], 7..9),
            (&[("SOAK_SEED", 100), ("SOAK_SCALE", 10)], 100..130),
        ] {
            let read = |name: &str| {
                variables
                    .iter()
                    .find(|(end, _)| name.ends_with(end))
                    .map(|(_, value)| *value)
            };
            assert_eq!(select_seeds(3, read), expected);
        }
    }
}
