//! What only a Mac says about itself. `machine_linux.rs` has the same items.

use std::io;
use std::path::Path;
use std::time::Duration;

use rustix::fs::statfs;
use rustix::time::{ClockId, clock_gettime};
use sysctl::{Ctl, Sysctl};
use sysinfo::Product;

/// Returns the time since the boot, including the time in which the machine slept.
pub fn boot_clock() -> Duration {
    // Unlike on Linux, this clock does not stop while the machine sleeps; see clock_gettime(3).
    clock_gettime(ClockId::Monotonic).try_into().unwrap_or_default()
}

/// Returns the id of the origin of the boot clock.
pub fn boot_clock_id() -> String {
    boot_id()
}

/// Returns the kernel's id of this boot; empty in a sandbox that hides it.
pub fn boot_id() -> String {
    // The time of the boot would be no id: it changes when the wall clock is set.
    Ctl::new("kern.bootsessionuuid")
        .and_then(|id| id.value_string())
        .unwrap_or_default()
}

/// Returns the id of this machine; empty in a sandbox that hides it.
pub fn machine_id() -> String {
    Product::uuid().unwrap_or_default()
}

/// Returns the size of the memory in bytes; 0 when it is unknown.
pub fn memory() -> u64 {
    Ctl::new("hw.memsize")
        .and_then(|size| size.value_string())
        .ok()
        .and_then(|size| size.parse().ok())
        .unwrap_or(0)
}

/// Returns the id of the space in which process numbers are unique. There is only one.
pub fn pid_namespace() -> u64 {
    0
}

/// Returns the time as files are dated.
pub fn file_clock() -> Duration {
    clock_gettime(ClockId::Realtime).try_into().unwrap_or_default()
}

/// Returns the name of the file system on which a path lies, unless it is one for disks or memory of this machine. Only
/// there do file locks and shared memory reach all processes that see the files.
pub fn foreign_file_system(path: &Path) -> io::Result<Option<String>> {
    let name = statfs(path)?.f_fstypename.map(i8::cast_unsigned);
    let name = name.split(|byte| *byte == 0).next().unwrap_or_default();
    let is_local = matches!(
        name,
        b"apfs" | b"hfs" | b"ufs" | b"zfs" | b"tmpfs" | b"msdos" | b"exfat" | b"ntfs"
    );
    Ok((!is_local).then(|| String::from_utf8_lossy(name).into_owned()))
}
