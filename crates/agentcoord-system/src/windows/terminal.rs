//! The Windows stand-ins for reading keys and detecting when stdout is closed.

/// Returns whether this process gets the console's keyboard input.
#[must_use]
pub fn is_foreground() -> Option<bool> {
    Some(true)
}

/// Always returns false, because Windows doesn't report when stdout's reader goes away. The next write will.
#[must_use]
pub fn wait_for_stdout_close() -> bool {
    false
}

/// A terminal that delivers each key immediately. This isn't supported on Windows, where the console delivers whole
/// lines.
#[derive(Debug)]
pub struct Keys;

impl Keys {
    /// Always returns `None`.
    #[must_use]
    pub fn read_singly() -> Option<Self> {
        None
    }
}
