//! Opening and identifying files, and controlling who can access them.
//!
//! A new file inherits its directory's permissions, so files in the user's own folders are only readable by that user.

use std::fs::{File, Metadata, OpenOptions, Permissions};
use std::io::{Error, ErrorKind, PipeReader, Result};
use std::os::windows::fs::OpenOptionsExt;
use std::path::{Component, Path, PathBuf, Prefix};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant, UNIX_EPOCH};

use windows_sys::Win32::Foundation::{ERROR_ACCESS_DENIED, ERROR_SHARING_VIOLATION};
use windows_sys::Win32::Storage::FileSystem::{
    FILE_FLAG_BACKUP_SEMANTICS, FILE_FLAG_DELETE_ON_CLOSE, FILE_FLAG_OPEN_REPARSE_POINT,
};

use super::calls;

/// Whether a directory can be renamed while a file in it is open.
pub const MOVES_WHILE_OPEN: bool = false;

/// How long to keep trying when another program has a file open.
const BUSY_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// Reads and writes at a given offset in a file.
pub trait FileExt {
    /// Fills a buffer, starting at offset `at`.
    fn read_exact_at(&self, buffer: &mut [u8], at: u64) -> Result<()>;
    /// Writes all the bytes, starting at offset `at`.
    fn write_all_at(&self, bytes: &[u8], at: u64) -> Result<()>;
}

impl FileExt for File {
    fn read_exact_at(&self, mut buffer: &mut [u8], mut at: u64) -> Result<()> {
        while !buffer.is_empty() {
            let count = std::os::windows::fs::FileExt::seek_read(self, buffer, at)?;
            if count == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            buffer = &mut buffer[count..];
            at += count as u64;
        }
        Ok(())
    }

    fn write_all_at(&self, mut bytes: &[u8], mut at: u64) -> Result<()> {
        while !bytes.is_empty() {
            let count = std::os::windows::fs::FileExt::seek_write(self, bytes, at)?;
            bytes = &bytes[count..];
            at += count as u64;
        }
        Ok(())
    }
}

/// The cause of the error when a symbolic link is found where a file was expected.
#[derive(Debug)]
struct IsLink;

impl std::error::Error for IsLink {}

impl std::fmt::Display for IsLink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("it is a symbolic link")
    }
}

/// Opens a file, failing if it's a symbolic link.
pub fn open_no_follow(options: &mut OpenOptions, path: &Path) -> Result<File> {
    let file = options.custom_flags(FILE_FLAG_OPEN_REPARSE_POINT).open(path)?;
    if file.metadata()?.is_symlink() {
        Err(Error::other(IsLink))
    } else {
        Ok(file)
    }
}

/// Returns whether [`open_no_follow`] failed because of a symbolic link.
#[must_use]
pub fn is_symlink_error(error: &Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<IsLink>())
}

/// Opens a file, following symbolic links.
pub fn open_following_links(options: &mut OpenOptions, path: &Path) -> Result<File> {
    options.open(path)
}

/// Opens the file that's used to lock a directory. It's a file inside it, because Windows can't lock directories.
pub fn open_directory_lock(path: &Path) -> Result<File> {
    open_no_follow(
        OpenOptions::new().write(true).create(true).truncate(false),
        &path.join(".lock"),
    )
}

/// Does nothing, because Windows flushes directory entries itself.
pub fn sync_directory(_: &Path) -> Result<()> {
    Ok(())
}

/// Creates a directory.
pub fn create_private_directory(path: &Path) -> Result<()> {
    std::fs::create_dir(path)
}

/// Creates a directory and its parents if they don't exist.
pub fn create_private_directories(path: &Path) -> Result<()> {
    std::fs::create_dir_all(path)
}

/// Links a file or directory into another location. Fails if something is already there, unless it's a file with a
/// different timestamp or size.
///
/// Symbolic links require Developer Mode, so a directory gets a junction, and a file gets a hard link, or a copy if
/// it's on another drive. Hard links and copies keep the old contents when the original is replaced or deleted.
pub fn link(original: &Path, link: &Path) -> Result<()> {
    // There's no point in creating a dangling link.
    let Ok(wanted) = original.metadata() else { return Ok(()) };

    let version = |file: &Metadata| (changed(file), file.len());
    match link.symlink_metadata() {
        Ok(found) if found.is_file() && version(&found) != version(&wanted) => std::fs::remove_file(link)?,
        Ok(_) => return Err(ErrorKind::AlreadyExists.into()),
        Err(_) => {}
    }

    if !wanted.is_dir() {
        return std::fs::hard_link(original, link).or_else(|_| std::fs::copy(original, link).map(drop));
    }

    // A junction can't point to a network drive, and the attempt leaves an empty directory behind.
    junction::create(original, link).or_else(|_| {
        drop(std::fs::remove_dir(link));
        std::os::windows::fs::symlink_dir(original, link)
    })
}

/// Stores a path in a new file, for [`read_pointer`].
pub fn write_pointer(target: &Path, pointer: &Path) -> Result<()> {
    std::fs::write(pointer, target.as_os_str().as_encoded_bytes())
}

/// Returns the path that [`write_pointer`] stored. An earlier version stored it as a link.
pub fn read_pointer(pointer: &Path) -> Result<PathBuf> {
    pointer.read_link().or_else(|_| Ok(path_of(&std::fs::read(pointer)?)))
}

/// Identifies a file on this machine: its volume and its index on that volume.
pub type FileId = (u64, u64);

/// Returns a file's ID, following symbolic links.
pub fn id(path: &Path) -> Result<FileId> {
    // No access rights are requested, so this works even if other programs have the file open.
    let file = OpenOptions::new()
        .access_mode(0)
        .custom_flags(FILE_FLAG_BACKUP_SEMANTICS)
        .open(path)?;

    let found = calls::file_information(&file)?;
    let number = u64::from(found.nFileIndexHigh) << 32 | u64::from(found.nFileIndexLow);
    Ok((found.dwVolumeSerialNumber.into(), number))
}

/// Returns the absolute path of an existing file, with links resolved. On a case-insensitive file system, the names are
/// spelled as they are on disk.
///
/// The path never starts with `\\?\`, however long it is. Git doesn't understand that form, and a file written that way
/// wouldn't appear to be under a root written the usual way. The standard library adds the prefix where Windows needs
/// it.
pub fn real(path: &Path) -> Result<PathBuf> {
    let found = path.canonicalize()?;
    let root = match found.components().next() {
        Some(Component::Prefix(prefix)) => match prefix.kind() {
            Prefix::VerbatimDisk(letter) => PathBuf::from(format!("{}:", char::from(letter))),
            Prefix::VerbatimUNC(server, share) => format!(r"\\{}\{}", server.display(), share.display()).into(),
            _ => return Ok(found),
        },
        _ => return Ok(found),
    };

    Ok(found.components().skip(1).fold(root, |above, part| above.join(part)))
}

/// Atomically replaces one file with another.
///
/// Windows refuses this while a virus scanner briefly has either file open, so it's retried.
pub fn replace(new: &Path, old: &Path) -> Result<()> {
    retry_while_busy(|| std::fs::rename(new, old))
}

/// Deletes a file.
///
/// Windows refuses this while another process briefly has the file open, so it's retried.
pub fn remove(path: &Path) -> Result<()> {
    retry_while_busy(|| std::fs::remove_file(path))
}

fn retry_while_busy(mut operation: impl FnMut() -> Result<()>) -> Result<()> {
    let deadline = Instant::now() + BUSY_TIMEOUT;
    loop {
        match operation() {
            Err(error) if is_busy(&error) && Instant::now() < deadline => std::thread::sleep(RETRY_DELAY),
            result => return result,
        }
    }
}

fn is_busy(error: &Error) -> bool {
    let code = error.raw_os_error().map(i32::cast_unsigned);
    matches!(code, Some(ERROR_ACCESS_DENIED | ERROR_SHARING_VIOLATION))
}

/// Returns whether an open file still has a name.
#[must_use]
pub fn is_named(file: &File) -> bool {
    calls::is_deleted(file).is_ok_and(|is_deleted| !is_deleted)
}

/// Converts bytes from [`std::ffi::OsStr::as_encoded_bytes`] back into a path.
#[must_use]
pub fn path_of(bytes: &[u8]) -> PathBuf {
    String::from_utf8_lossy(bytes).into_owned().into()
}

/// Always returns 0. Windows has no numeric user IDs, and access depends on the directory's permissions.
#[must_use]
pub fn owner(_: &Metadata) -> u32 {
    0
}

/// Always returns false, because access depends on the directory's permissions.
#[must_use]
pub fn others_can_write(_: &Metadata) -> bool {
    false
}

/// Does nothing, because Windows has no `sudo` that would leave files owned by another user.
pub fn give(_: &Path, _: &Metadata) -> Result<()> {
    Ok(())
}

/// Fails unless this user may create files in a directory. The only way to find out is to try.
pub fn check_writable(directory: &Path) -> Result<()> {
    static ATTEMPTS: AtomicU32 = AtomicU32::new(0);
    let attempt = ATTEMPTS.fetch_add(1, Ordering::Relaxed);
    let path = directory.join(format!(".writable-{}-{attempt}", std::process::id()));
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .custom_flags(FILE_FLAG_DELETE_ON_CLOSE)
        .open(path)
        .map(drop)
}

/// Returns the free space, in bytes, on the disk that holds `directory`.
pub fn free_space(directory: &Path) -> Result<u64> {
    calls::free_space(directory)
}

/// Always returns true. Windows has no executable bit, and git runs every hook.
#[must_use]
pub fn is_executable(_: &Metadata) -> bool {
    true
}

/// Always returns the bits of an ordinary file, because Windows has none.
#[doc(hidden)]
#[must_use]
pub fn permission_bits(_: &Metadata) -> u32 {
    0o644
}

/// Always returns `None`, because Windows has no mode bits.
#[must_use]
pub fn permissions(_: u32) -> Option<Permissions> {
    None
}

/// Returns when a file's contents last changed, in milliseconds since 1970.
#[must_use]
pub fn changed(meta: &Metadata) -> u64 {
    let since = meta
        .modified()
        .ok()
        .and_then(|time| time.duration_since(UNIX_EPOCH).ok())
        .unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or_default()
}

/// Creates a link to `target`, which may be relative to the link. Like [`link`], it doesn't need Developer Mode.
pub fn copy_link(target: &Path, new: &Path) -> Result<()> {
    let original = new.parent().unwrap_or(new).join(target);
    if original.is_file() {
        return link(&original, new);
    }
    // A junction may point to a directory that doesn't exist yet.
    junction::create(std::path::absolute(original)?, new)
}

/// Always fails, because NTFS can't clone files.
pub fn clone_file(_original: &Path, _clone: &Path) -> Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// Sets when a file was last modified, even if it's read-only.
pub fn set_modified(path: &Path, time: std::time::SystemTime) -> Result<()> {
    const FILE_WRITE_ATTRIBUTES: u32 = 0x100;
    OpenOptions::new()
        .access_mode(FILE_WRITE_ATTRIBUTES)
        .open(path)?
        .set_modified(time)
}

/// Returns `None`, because an event loop can't watch an anonymous pipe on Windows.
#[must_use]
pub fn raw_descriptor(_pipe: &PipeReader) -> Option<i32> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleting_an_open_file_succeeds_once_it_is_closed() -> Result<()> {
        let path = std::env::temp_dir().join(format!("agentcoord-busy-{}", std::process::id()));
        let mut holder = Some(File::options().append(true).create(true).share_mode(0).open(&path)?);
        assert!(std::fs::remove_file(&path).is_err_and(|error| is_busy(&error)));

        retry_while_busy(|| std::fs::remove_file(&path).inspect_err(|_| drop(holder.take())))?;

        assert!(!path.exists());
        Ok(())
    }
}
