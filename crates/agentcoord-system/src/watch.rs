//! Notifications about writes to a file.

use std::time::Duration;

pub use crate::system::watch::{Changes, Listener, Waker};

/// How often to check a file when the system doesn't send notifications for it.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What a wait noticed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Noticed {
    /// The file may have been written to.
    Writes,
    /// The file was removed, so there will be no more notifications.
    Removed,
}
