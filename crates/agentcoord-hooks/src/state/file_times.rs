//! Reads when files changed, in milliseconds since the Unix epoch.

use std::path::Path;
use std::time::Duration;

use agentcoord::core::lock::LockPath;
use agentcoord_system::{files, machine};
use agentcoord_util::duration::millis;

/// The current time on the clock that the file system uses, so that it can be compared with the times of files.
pub(crate) fn file_clock_now() -> u64 {
    millis(machine::file_clock())
}

/// Returns when a file last changed, or `None` if it doesn't exist.
///
/// This is the inode's change time, so it also catches a file that was replaced by an older one or by a link, and one
/// whose modification time was set back.
pub(crate) fn changed_at(root: &Path, path: &LockPath) -> Option<u64> {
    let metadata = root.join(path.as_str()).symlink_metadata().ok()?;
    Some(files::changed(&metadata))
}

/// Returns the latest time at which a missing file can have been removed, which is when its closest remaining
/// directory last changed.
pub(crate) fn removed_at(root: &Path, path: &LockPath) -> Option<u64> {
    let path = root.join(path.as_str());
    let metadata = path.ancestors().skip(1).find_map(|dir| dir.metadata().ok())?;
    Some(files::changed(&metadata))
}

/// Whether nothing has written to a state file for at least `period`. One that can't be examined counts as in use.
pub(super) fn is_idle_for(file: &Path, period: Duration) -> bool {
    let modified = file.symlink_metadata().and_then(|metadata| metadata.modified());
    modified.is_ok_and(|at| at.elapsed().unwrap_or_default() >= period)
}
