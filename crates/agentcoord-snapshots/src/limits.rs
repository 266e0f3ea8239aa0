//! How much space and time snapshots may take.

use std::time::Duration;

pub(crate) const MAX_FILE_BYTES: u64 = 8 << 20;

/// How many of a checkout's uncommitted files are saved, and how large they may be in total.
pub(crate) const MAX_CHECKOUT_FILES: usize = 2_000;
pub(crate) const MAX_CHECKOUT_BYTES: u64 = 64 << 20;

/// How much is kept of the versions that have been replaced or removed, and for how long.
pub(crate) const MAX_HISTORY_BYTES: u64 = 256 << 20;
pub(crate) const MAX_CHANGES: usize = 10_000;
pub(crate) const RETENTION: Duration = Duration::from_secs(7 * 24 * 3_600);

/// How long a hook waits for `git status`, and then how long it spends on copying and comparing.
pub(crate) const LISTING_TIMEOUT: Duration = Duration::from_millis(1_500);
pub(crate) const COPYING_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The same, for a command that a person is waiting for.
pub(crate) const PATIENT_TIMEOUT: Duration = Duration::from_secs(10);
