//! Whether a session or a lock is still valid.

/// Whether a session or a lock is still valid, as far as this process knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// It's still valid.
    Live,
    /// It may have expired, because the backend hasn't responded for longer than the session's TTL.
    InDoubt,
    /// It's no longer valid.
    Ended,
}
