//! Processes can't fork on Windows.

/// Returns how many forks separate this process from the one that started the program.
pub(crate) fn depth() -> usize {
    0
}

/// Returns whether the program has closed descriptors that it didn't open, as a daemon does on Unix.
#[must_use]
pub fn has_closed_descriptors() -> bool {
    false
}
