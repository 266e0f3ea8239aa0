//! Keeps the Rust tests' files in memory. They create thousands of workspaces, and on a busy disk, one sync can take
//! seconds.
//!
//! The Python tests don't use this, so both backends are still tested on a real disk.

use rustix::fs::{Access, access, statvfs};

const SHARED_MEMORY: &str = "/dev/shm";
/// A container often has only 64 MB there.
const MIN_FREE_BYTES: u64 = 4 << 30;

/// Returns the variable to set, unless the user has chosen a directory or this machine has no suitable one.
pub(crate) fn in_memory() -> Option<(&'static str, &'static str)> {
    if std::env::var_os("TMPDIR").is_some() {
        return None;
    }

    access(SHARED_MEMORY, Access::WRITE_OK).ok()?;
    let space = statvfs(SHARED_MEMORY).ok()?;
    let has_room = space.f_bavail.saturating_mul(space.f_frsize) >= MIN_FREE_BYTES;

    // The tests write git hooks and other scripts, and run them.
    let mounts = std::fs::read_to_string("/proc/mounts").ok()?;
    let mount = mounts
        .lines()
        .rfind(|line| line.split(' ').nth(1) == Some(SHARED_MEMORY))?;
    (has_room && !mount.contains("noexec")).then_some(("TMPDIR", SHARED_MEMORY))
}
