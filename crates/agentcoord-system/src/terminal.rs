//! Reads keys from the terminal, and detects when stdout is closed.

pub use crate::system::terminal::*;

/// An alias for [`is_foreground`].
#[deprecated(note = "renamed to `is_foreground`")]
#[must_use]
pub fn has_keys() -> Option<bool> {
    is_foreground()
}

/// An alias for [`wait_for_stdout_close`].
#[deprecated(note = "renamed to `wait_for_stdout_close`")]
#[must_use]
pub fn reader_gone() -> bool {
    wait_for_stdout_close()
}
