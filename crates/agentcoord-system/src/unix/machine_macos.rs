//! macOS-specific information about the machine. `machine_linux.rs` has the same items.

use std::io;
use std::path::Path;
use std::time::Duration;

use rustix::fs::statfs;
use rustix::time::{ClockId, clock_gettime};
use sysctl::{Ctl, Sysctl};
use uuid::Uuid;

/// Returns the time since boot, including time spent asleep.
pub fn boot_clock() -> Duration {
    // Unlike on Linux, this clock does not stop while the machine sleeps; see clock_gettime(3).
    clock_gettime(ClockId::Monotonic).try_into().unwrap_or_default()
}

/// Returns an ID for the boot clock's origin.
pub fn boot_clock_id() -> String {
    boot_id()
}

/// Returns the kernel's ID for this boot, or an empty string if a sandbox hides it.
pub fn boot_id() -> String {
    // The boot time wouldn't work as an ID, because it changes when the wall clock is set.
    Ctl::new("kern.bootsessionuuid")
        .and_then(|id| id.value_string())
        .unwrap_or_default()
}

/// Returns this machine's ID, or an empty string if a sandbox hides it.
///
/// It's the hardware UUID, spelled as I/O Kit spells it. That framework can't be asked, because it aborts forked children.
#[allow(unsafe_code, reason = "only libc has this call")]
pub fn machine_id() -> String {
    let mut id = [0; 16];
    // The call only waits early in the boot, before the ID is known.
    let timeout = libc::timespec { tv_sec: 5, tv_nsec: 0 };

    // SAFETY: the buffer has the size of a `uuid_t`, and both pointers outlive the call.
    match unsafe { libc::gethostuuid(id.as_mut_ptr(), &raw const timeout) } {
        0 => format!("{:X}", Uuid::from_bytes(id)),
        _ => String::new(),
    }
}

/// Returns the total memory in bytes, or 0 if it's unknown.
pub fn memory() -> u64 {
    Ctl::new("hw.memsize")
        .and_then(|size| size.value_string())
        .ok()
        .and_then(|size| size.parse().ok())
        .unwrap_or(0)
}

/// Returns the ID of this process's PID namespace. macOS only has one.
pub fn pid_namespace() -> u64 {
    0
}

/// Returns the time on the clock that's used for file timestamps.
pub fn file_clock() -> Duration {
    clock_gettime(ClockId::Realtime).try_into().unwrap_or_default()
}

/// Returns the name of the file system that holds `path`, or `None` if it's a local disk or in-memory file system. Only
/// on those do file locks and shared memory work across all processes that can see the files.
pub fn foreign_file_system(path: &Path) -> io::Result<Option<String>> {
    let name = statfs(path)?.f_fstypename.map(i8::cast_unsigned);
    let name = name.split(|byte| *byte == 0).next().unwrap_or_default();

    // On FAT and exFAT, an empty file's inode changes with its first write, so the log would seem to have been replaced.
    let is_local = matches!(name, b"apfs" | b"hfs" | b"ufs" | b"zfs" | b"tmpfs" | b"ntfs");
    Ok((!is_local).then(|| String::from_utf8_lossy(name).into_owned()))
}
