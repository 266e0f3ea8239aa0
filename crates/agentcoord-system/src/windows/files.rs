//! How files are opened and told apart, and which users may use them.
//!
//! A new file has the permissions of its directory, so this user alone can read what lies in the user's own folders.

use std::fs::{File, Metadata, OpenOptions, Permissions};
use std::io::{Error, ErrorKind, Result};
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

/// How long another program may have a file open that is replaced, and the time between two attempts.
const PATIENCE: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(10);

/// Reads and writes at a place of a file.
pub trait FileExt {
    /// Fills a buffer from a place.
    fn read_exact_at(&self, buffer: &mut [u8], at: u64) -> Result<()>;
    /// Writes all bytes to a place.
    fn write_all_at(&self, bytes: &[u8], at: u64) -> Result<()>;
}

impl FileExt for File {
    fn read_exact_at(&self, mut buffer: &mut [u8], mut at: u64) -> Result<()> {
        while !buffer.is_empty() {
            match std::os::windows::fs::FileExt::seek_read(self, buffer, at)? {
                0 => return Err(ErrorKind::UnexpectedEof.into()),
                count => (buffer, at) = (&mut buffer[count..], at + count as u64),
            }
        }
        Ok(())
    }

    fn write_all_at(&self, mut bytes: &[u8], mut at: u64) -> Result<()> {
        while !bytes.is_empty() {
            let count = std::os::windows::fs::FileExt::seek_write(self, bytes, at)?;
            (bytes, at) = (&bytes[count..], at + count as u64);
        }
        Ok(())
    }
}

/// The cause of an error when a symbolic link lies where a file is expected.
#[derive(Debug)]
struct IsLink;

impl std::error::Error for IsLink {}

impl std::fmt::Display for IsLink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("it is a symbolic link")
    }
}

/// Opens a file, or fails on a symbolic link.
pub fn open_itself(options: &mut OpenOptions, path: &Path) -> Result<File> {
    let file = options.custom_flags(FILE_FLAG_OPEN_REPARSE_POINT).open(path)?;
    if file.metadata()?.is_symlink() {
        Err(Error::other(IsLink))
    } else {
        Ok(file)
    }
}

/// Returns whether [`open_itself`] has failed because of a symbolic link.
#[must_use]
pub fn is_link_refused(error: &Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<IsLink>())
}

/// Opens the file to which a path leads.
pub fn open_followed(options: &mut OpenOptions, path: &Path) -> Result<File> {
    options.open(path)
}

/// Opens what locks a directory: a file in it, because a directory cannot be locked.
pub fn open_directory_lock(path: &Path) -> Result<File> {
    open_itself(
        OpenOptions::new().write(true).create(true).truncate(false),
        &path.join(".lock"),
    )
}

/// Does nothing: Windows writes the names in a directory itself.
pub fn sync_directory(_: &Path) -> Result<()> {
    Ok(())
}

/// Creates a directory.
pub fn create_private_directory(path: &Path) -> Result<()> {
    std::fs::create_dir(path)
}

/// Creates a directory with its parents, unless it exists.
pub fn create_private_directories(path: &Path) -> Result<()> {
    std::fs::create_dir_all(path)
}

/// Makes a file or directory appear in another place. Fails when something is there, unless that is a file with another time or size.
///
/// A symbolic link would need the developer mode. A directory gets a junction, and a file a second name, or a copy on
/// another drive. These two keep the old content when the original is replaced or deleted.
pub fn link(original: &Path, link: &Path) -> Result<()> {
    // A link that leads nowhere shows nothing.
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
    // No junction leads to a network drive. The attempt leaves an empty directory.
    junction::create(original, link).or_else(|_| {
        drop(std::fs::remove_dir(link));
        std::os::windows::fs::symlink_dir(original, link)
    })
}

/// Keeps a path in a new file, for [`read_pointer`].
pub fn write_pointer(target: &Path, pointer: &Path) -> Result<()> {
    std::fs::write(pointer, target.as_os_str().as_encoded_bytes())
}

/// Returns the path that [`write_pointer`] has kept. An earlier version has kept it in a link.
pub fn read_pointer(pointer: &Path) -> Result<PathBuf> {
    pointer.read_link().or_else(|_| Ok(path_of(&std::fs::read(pointer)?)))
}

/// Identifies a file on this machine: its volume and its number there.
pub type FileId = (u64, u64);

/// Returns the id of the file to which a path leads.
pub fn id(path: &Path) -> Result<FileId> {
    // No access is asked for, so this works for files that other programs have open.
    let file = OpenOptions::new()
        .access_mode(0)
        .custom_flags(FILE_FLAG_BACKUP_SEMANTICS)
        .open(path)?;
    let found = calls::information(&file)?;
    let number = u64::from(found.nFileIndexHigh) << 32 | u64::from(found.nFileIndexLow);
    Ok((found.dwVolumeSerialNumber.into(), number))
}

/// Returns the absolute path of a file that exists, without links. If the file system ignores case, the names have the
/// letters that are stored.
///
/// The path never begins with `\\?\`, however long it is. Git does not read that form, and a file in that form would not
/// lie below a root in the other one. The standard library adds it where Windows needs it.
pub fn real(path: &Path) -> Result<PathBuf> {
    let found = path.canonicalize()?;
    let usual = match found.components().next() {
        Some(Component::Prefix(prefix)) => match prefix.kind() {
            Prefix::VerbatimDisk(letter) => PathBuf::from(format!("{}:", char::from(letter))),
            Prefix::VerbatimUNC(server, share) => format!(r"\\{}\{}", server.display(), share.display()).into(),
            _ => return Ok(found),
        },
        _ => return Ok(found),
    };
    Ok(found.components().skip(1).fold(usual, |above, part| above.join(part)))
}

/// Puts a file in the place of another one, in one step.
///
/// A virus scanner can have either of them open for a moment. Windows refuses the step then, so it is tried again.
pub fn replace(new: &Path, old: &Path) -> Result<()> {
    let until = Instant::now() + PATIENCE;
    loop {
        match std::fs::rename(new, old) {
            Err(error) if is_busy(&error) && Instant::now() < until => std::thread::sleep(PAUSE),
            done => return done,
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

/// Returns the path that has these bytes, as [`std::ffi::OsStr::as_encoded_bytes`] returns them.
#[must_use]
pub fn path_of(bytes: &[u8]) -> PathBuf {
    String::from_utf8_lossy(bytes).into_owned().into()
}

/// Returns 0 for every file: users have no numbers, and the permissions of the directory decide.
#[must_use]
pub fn owner(_: &Metadata) -> u32 {
    0
}

/// Returns false: the permissions of the directory decide.
#[must_use]
pub fn others_can_write(_: &Metadata) -> bool {
    false
}

/// Does nothing, because there is no `sudo` that leaves files of another user.
pub fn give(_: &Path, _: &Metadata) -> Result<()> {
    Ok(())
}

/// Fails unless this user may create files in a directory. Only an attempt tells that.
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

/// Returns the free bytes of the disk on which a directory lies.
pub fn free_space(directory: &Path) -> Result<u64> {
    calls::free_space(directory)
}

/// Returns true, because permissions do not say it: git runs every hook.
#[must_use]
pub fn is_executable(_: &Metadata) -> bool {
    true
}

/// Returns the permissions with these bits; none, because there are no such bits.
#[must_use]
pub fn permissions(_: u32) -> Option<Permissions> {
    None
}

/// Returns when the content of a file changed last, in milliseconds since 1970.
#[must_use]
pub fn changed(meta: &Metadata) -> u64 {
    let since = meta
        .modified()
        .ok()
        .and_then(|time| time.duration_since(UNIX_EPOCH).ok())
        .unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or_default()
}

/// Creates a link to `target`, which may be relative to the link. Without the developer mode, it works as [`link`] does.
pub fn copy_link(target: &Path, new: &Path) -> Result<()> {
    let original = new.parent().unwrap_or(new).join(target);
    if original.is_file() {
        return link(&original, new);
    }
    // A junction may point to a directory that doesn't exist yet.
    junction::create(std::path::absolute(original)?, new)
}

/// Sets when a file was last modified, even if it's read-only.
pub fn set_modified(path: &Path, time: std::time::SystemTime) -> Result<()> {
    const FILE_WRITE_ATTRIBUTES: u32 = 0x100;
    OpenOptions::new()
        .access_mode(FILE_WRITE_ATTRIBUTES)
        .open(path)?
        .set_modified(time)
}
