//! How thorough the models and the randomized tests are. They're small and seeded by default, so that the test suite
//! finishes in minutes; `cargo xtask ci --all` runs them at full size.

use std::env::VarError;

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
