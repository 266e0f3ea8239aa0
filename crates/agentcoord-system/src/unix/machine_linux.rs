//! Linux-specific information about the machine. `machine_macos.rs` has the same items.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use rustix::fs::statfs;
use rustix::time::{ClockId, clock_gettime};

/// The inode of the initial time namespace, which is the same on every Linux system.
const INITIAL_TIME_NAMESPACE: u64 = 0xEFFF_FFFA;

/// Returns the time since boot, including time spent asleep.
pub fn boot_clock() -> Duration {
    clock_gettime(ClockId::Boottime).try_into().unwrap_or_default()
}

/// Returns an ID for the boot clock's origin. A container with its own time namespace has a different origin, even
/// within the same boot.
pub fn boot_clock_id() -> String {
    match inode("/proc/self/ns/time") {
        0 | INITIAL_TIME_NAMESPACE => boot_id(),
        other => format!("{}/{other}", boot_id()),
    }
}

/// Returns the kernel's ID for this boot, or an empty string if there's no /proc.
pub fn boot_id() -> String {
    static BOOT_ID: LazyLock<String> = LazyLock::new(|| read_trimmed("/proc/sys/kernel/random/boot_id"));
    BOOT_ID.clone()
}

/// Returns this installation's ID, or an empty string if it has none.
pub fn machine_id() -> String {
    read_trimmed("/etc/machine-id")
}

/// Returns the ID of this process's PID namespace, or 0 if it's unknown.
pub fn pid_namespace() -> u64 {
    inode("/proc/self/ns/pid")
}

/// Returns the total memory in bytes, or 0 if it's unknown.
pub fn memory() -> u64 {
    let info = rustix::system::sysinfo();
    u64::from(info.mem_unit).saturating_mul(info.totalram as u64)
}

/// Returns the time on the clock that's used for file timestamps. A finer clock runs up to a tick ahead of this one, so
/// a change made just after reading it would appear to have come first.
pub fn file_clock() -> Duration {
    clock_gettime(ClockId::RealtimeCoarse).try_into().unwrap_or_default()
}

fn read_trimmed(path: &str) -> String {
    std::fs::read_to_string(path)
        .map(|text| text.trim().to_owned())
        .unwrap_or_default()
}

fn inode(path: &str) -> u64 {
    std::fs::metadata(path).map_or(0, |meta| meta.ino())
}

/// File systems that other machines can use at the same time.
const NETWORK_FILE_SYSTEMS: [&str; 5] = ["NFS", "SMB", "AFS", "Ceph", "Lustre"];

/// Returns the name of the file system that holds `path`, or `None` if it's a local disk or in-memory file system.
///
/// In some containers, FUSE or 9p provides the whole disk, including the root directory. That counts as local, because
/// it's mounted only once, so all processes see the same locks and shared memory.
pub fn foreign_file_system(path: &Path) -> io::Result<Option<String>> {
    // Magic numbers are 32 bits wide, but the field is wider and signed on some architectures.
    let Some(name) = foreign_name(statfs(path)?.f_type as u32) else {
        return Ok(None);
    };
    if NETWORK_FILE_SYSTEMS.contains(&name.as_str()) {
        return Ok(Some(name));
    }

    let is_whole_disk = path.metadata()?.dev() == Path::new("/").metadata()?.dev();
    Ok(if is_whole_disk { None } else { Some(name) })
}

/// Returns a file system's name, or `None` if the kernel alone manages its files. Only then do file locks and shared
/// memory work across all processes that can see the files. The magic numbers come from statfs(2).
fn foreign_name(magic: u32) -> Option<String> {
    let name = match magic {
        // ext, xfs, btrfs, f2fs, zfs, bcachefs, jfs, reiserfs, nilfs, ubifs
        0xEF53 | 0x5846_5342 | 0x9123_683E | 0xF2F5_2010 | 0x2FC1_2FC1 | 0xCA45_1A4E | 0x3153_464A | 0x5265_4973
        | 0x3434 | 0x2405_1905
        // tmpfs, overlay, aufs, ecryptfs
        | 0x0102_1994 | 0x794C_7630 | 0x6175_6673 | 0xF15F
        // vfat, exfat, ntfs3, ntfs, hfs+
        | 0x4D44 | 0x2011_BAB0 | 0x7366_746E | 0x5346_544E | 0x482B => return None,
        0x6573_5546 => "FUSE",
        0x0102_1997 => "9p",
        0x6969 => "NFS",
        0x517B | 0xFF53_4D42 | 0xFE53_4D42 => "SMB",
        0x786F_4256 => "a VirtualBox shared folder",
        0x5346_414F | 0x6B41_4653 => "AFS",
        0x00C3_6400 => "Ceph",
        0x0BD0_0BD0 => "Lustre",
        other => return Some(format!("an unknown file system of type {other:#x}")),
    };
    Some(name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_local_file_systems_are_accepted() {
        for local in [0xEF53, 0x5846_5342, 0x9123_683E, 0x794C_7630, 0x0102_1994] {
            assert_eq!(foreign_name(local), None, "{local:#x}");
        }

        for (magic, name) in [
            (0x6573_5546, "FUSE"),
            (0x0102_1997, "9p"),
            (0x6969, "NFS"),
            (0x1234, "0x1234"),
        ] {
            assert!(foreign_name(magic).is_some_and(|found| found.ends_with(name)), "{name}");
        }
    }
}
