//! Opening and identifying files, and controlling who can access them.

use std::fs::{DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io::{PipeReader, Result};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

pub use std::os::unix::fs::FileExt;

use rustix::fs::{Access, OFlags, access, statvfs};
use rustix::io::Errno;

/// Whether a directory can be renamed while a file in it is open.
pub const MOVES_WHILE_OPEN: bool = true;

/// Permission bits that let other users write.
const OTHERS_WRITE: u32 = 0o022;

/// Opens a file, failing if it's a symbolic link. A newly created file is only readable by the current user.
///
/// Opening a pipe that has no writer doesn't block. Child processes don't inherit the file.
pub fn open_no_follow(options: &mut OpenOptions, path: &Path) -> Result<File> {
    open(options, OFlags::NOFOLLOW, path)
}

/// Like [`open_no_follow`], but follows symbolic links.
pub fn open_following_links(options: &mut OpenOptions, path: &Path) -> Result<File> {
    open(options, OFlags::empty(), path)
}

fn open(options: &mut OpenOptions, flags: OFlags, path: &Path) -> Result<File> {
    options
        .mode(0o600)
        .custom_flags((flags | OFlags::NONBLOCK).bits().cast_signed())
        .open(path)
}

/// Returns whether [`open_no_follow`] failed because of a symbolic link.
#[must_use]
pub fn is_symlink_error(error: &std::io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::LOOP)
}

/// Opens the file that's used to lock a directory, which on Unix is the directory itself.
pub fn open_directory_lock(path: &Path) -> Result<File> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW;
    OpenOptions::new()
        .read(true)
        .custom_flags(flags.bits().cast_signed())
        .open(path)
}

/// Flushes a directory's entries to disk.
pub fn sync_directory(path: &Path) -> Result<()> {
    open_directory_lock(path)?.sync_all()
}

/// Creates a directory that only this user can read.
pub fn create_private_directory(path: &Path) -> Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}

/// Links a file or directory into another location. Fails if something is already there.
pub fn link(original: &Path, link: &Path) -> Result<()> {
    symlink(original, link)
}

/// Creates a file that shares its blocks with `original` until either is written to. Fails if the file system can't do
/// that, which may leave an empty file.
pub fn clone_file(original: &Path, clone: &Path) -> Result<()> {
    let original = File::open(original)?;
    #[cfg(target_os = "macos")]
    let result = rustix::fs::fclonefileat(original, rustix::fs::CWD, clone, rustix::fs::CloneFlags::empty());
    #[cfg(not(target_os = "macos"))]
    let result = rustix::fs::ioctl_ficlone(File::create_new(clone)?, original);
    Ok(result?)
}

/// Stores a path in a new file, for [`read_pointer`].
pub fn write_pointer(target: &Path, pointer: &Path) -> Result<()> {
    symlink(target, pointer)
}

/// Returns the path that [`write_pointer`] stored.
pub fn read_pointer(pointer: &Path) -> Result<PathBuf> {
    pointer.read_link()
}

/// Identifies a file on this machine: its device and inode.
pub type FileId = (u64, u64);

/// Returns a file's ID, following symbolic links.
pub fn id(path: &Path) -> Result<FileId> {
    path.metadata().map(|meta| (meta.dev(), meta.ino()))
}

/// Returns whether `path` still leads to an open file.
pub(crate) fn is_at(file: &File, path: &Path) -> bool {
    let opened = file.metadata().map(|meta| (meta.dev(), meta.ino()));
    opened.is_ok_and(|opened| id(path).is_ok_and(|found| found == opened))
}

/// Returns the absolute path of an existing file, with links resolved. On a case-insensitive file system, the names are
/// spelled as they are on disk.
pub fn real(path: &Path) -> Result<PathBuf> {
    std::fs::canonicalize(path)
}

/// Atomically replaces one file with another.
pub fn replace(new: &Path, old: &Path) -> Result<()> {
    std::fs::rename(new, old)
}

/// Deletes a file.
pub fn remove(path: &Path) -> Result<()> {
    std::fs::remove_file(path)
}

/// Returns whether an open file still has a name.
#[must_use]
pub fn is_named(file: &File) -> bool {
    file.metadata().is_ok_and(|meta| meta.nlink() > 0)
}

/// Converts bytes from [`std::ffi::OsStr::as_encoded_bytes`] back into a path.
#[must_use]
pub fn path_of(bytes: &[u8]) -> PathBuf {
    std::ffi::OsStr::from_bytes(bytes).into()
}

/// Returns the user ID of a file's owner.
#[must_use]
pub fn owner(meta: &Metadata) -> u32 {
    meta.uid()
}

/// Returns whether the permissions let other users write.
#[must_use]
pub fn others_can_write(meta: &Metadata) -> bool {
    meta.mode() & OTHERS_WRITE != 0
}

/// Gives a file the same owner and group as another. Doesn't follow symbolic links.
pub fn give(path: &Path, like: &Metadata) -> Result<()> {
    std::os::unix::fs::lchown(path, Some(like.uid()), Some(like.gid()))
}

/// Fails unless this user may create files in a directory.
pub fn check_writable(directory: &Path) -> Result<()> {
    Ok(access(directory, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK)?)
}

/// Returns the free space, in bytes, on the disk that holds `path`. A file system that reports no size counts as
/// unlimited.
pub fn free_space(path: &Path) -> Result<u64> {
    let disk = statvfs(path)?;
    if disk.f_blocks == 0 {
        return Ok(u64::MAX);
    }
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Returns whether a file is executable.
#[must_use]
pub fn is_executable(meta: &Metadata) -> bool {
    meta.mode() & 0o111 != 0
}

/// Returns the mode bits that say who may read, write and execute a file.
#[doc(hidden)]
#[must_use]
pub fn permission_bits(meta: &Metadata) -> u32 {
    meta.mode() & 0o777
}

/// Returns the permissions for these mode bits, or `None` on a platform that has no mode bits.
#[must_use]
pub fn permissions(bits: u32) -> Option<Permissions> {
    Some(Permissions::from_mode(bits))
}

/// Returns when a file's contents, name or permissions last changed, in milliseconds since 1970.
#[must_use]
pub fn changed(meta: &Metadata) -> u64 {
    u64::try_from(meta.ctime() * 1_000 + meta.ctime_nsec() / 1_000_000).unwrap_or_default()
}

/// Creates a directory and its parents if they don't exist. New directories are only readable by the current user.
pub fn create_private_directories(path: &Path) -> Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Creates a symbolic link that holds exactly `target`, which may be relative.
pub fn copy_link(target: &Path, link: &Path) -> Result<()> {
    symlink(target, link)
}

/// Sets when a file was last modified, even if it's read-only.
pub fn set_modified(path: &Path, time: std::time::SystemTime) -> Result<()> {
    File::open(path)?.set_modified(time)
}

/// Returns the number by which an event loop in another language can watch a pipe.
#[must_use]
pub fn raw_descriptor(pipe: &PipeReader) -> Option<i32> {
    Some(pipe.as_raw_fd())
}
