//! Processes can't fork on Windows.

/// Returns how many forks separate this process from the one that started the program.
pub(crate) fn depth() -> usize {
    0
}
