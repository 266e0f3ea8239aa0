//! When files were changed.

use std::path::Path;

use agentcoord::core::lock::LockPath;
use agentcoord_system::files::changed;

/// Returns when a file was changed last, in milliseconds; none when it is not there.
///
/// It is the time of the file's inode, which also counts when an older file or a link was put in its place, or its time was set.
pub(super) fn changed_at(root: &Path, path: &LockPath) -> Option<u64> {
    root.join(path.as_str()).symlink_metadata().ok().as_ref().map(changed)
}

/// Returns when something was last removed from the nearest directory of a file that is not there.
pub(super) fn removed_at(root: &Path, path: &LockPath) -> Option<u64> {
    let path = root.join(path.as_str());
    let mut directories = path.ancestors().skip(1);
    directories
        .find_map(|directory| directory.metadata().ok())
        .as_ref()
        .map(changed)
}
