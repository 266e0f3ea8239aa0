//! Opens the files in a state directory safely: only regular files, never through a symlink, and only in directories
//! that no other user owns or can write to. Also reads files that the settings point to, which could be of any type.

#![allow(clippy::disallowed_methods, reason = "other modules go through this one")]

use std::fs::{File, OpenOptions};
use std::io::{Error, ErrorKind, Read, Result as IoResult};
use std::path::{Path, PathBuf};
use std::time::Duration;

use agentcoord_core::ids::Id;
use agentcoord_system::files::{self, FileId};
use agentcoord_system::locks::LockFile;
use agentcoord_system::machine::foreign_file_system;

use crate::error::Fault;
use crate::{file_owner, layout};

/// The maximum size of a small text file in a state directory, in bytes.
const MAX_TEXT_BYTES: u64 = 64 * 1024;

/// Opens a file for reading and writing, creating it if necessary.
pub(crate) fn file(path: &Path) -> Result<File, Fault> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false);

    open_regular(&mut options, path)
        .and_then(|file| file_owner::transfer_to_sudo_caller(path).map(|()| file))
        .map_err(|e| open_fault(path, e))
}

/// Opens a file for reading, or returns `None` if it doesn't exist.
pub(crate) fn existing_file(path: &Path) -> Result<Option<File>, Fault> {
    none_if_missing(open_regular(OpenOptions::new().read(true), path), path)
}

/// Opens a file for writing, or returns `None` if it doesn't exist.
pub(crate) fn existing_writable_file(path: &Path) -> Result<Option<File>, Fault> {
    none_if_missing(open_regular(OpenOptions::new().write(true), path), path)
}

fn open_regular(options: &mut OpenOptions, path: &Path) -> IoResult<File> {
    files::open_no_follow(options, path).and_then(require_regular)
}

fn none_if_missing<T>(opened: IoResult<T>, path: &Path) -> Result<Option<T>, Fault> {
    match opened {
        Ok(file) => Ok(Some(file)),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
        Err(e) => Err(open_fault(path, e)),
    }
}

/// Reads a small text file, or returns `None` if it doesn't exist.
pub(crate) fn read_text(path: &Path) -> Result<Option<String>, Fault> {
    let Some(file) = existing_file(path)? else {
        return Ok(None);
    };
    let bytes = read_limited(file, MAX_TEXT_BYTES).map_err(Fault::io("read", path))?;
    Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
}

/// Atomically replaces a file's contents. Readers see either the old text or the new, even after a power failure.
pub(crate) fn replace(path: &Path, text: &str) -> Result<(), Fault> {
    replace_from(path, text.as_bytes())
}

/// Like [`replace`], but reads the new contents from `content`.
pub(crate) fn replace_from(path: &Path, mut content: impl Read) -> Result<(), Fault> {
    let temp_file = layout::temp_file(path);
    let mut out = file(&temp_file)?;

    let mut write = || {
        out.set_len(0)?;
        std::io::copy(&mut content, &mut out)?;
        // Without this, a power failure could leave an empty file under the new name.
        out.sync_data()?;
        files::replace(&temp_file, path)
    };
    write().map_err(Fault::io("write", path))
}

/// Like [`file`], for a file that will be locked.
pub(crate) fn lock_file(path: &Path) -> Result<LockFile, Fault> {
    LockFile::open(|| file(path))
}

/// Like [`existing_file`], for a file that will be locked.
pub(crate) fn existing_lock_file(path: &Path) -> Result<Option<LockFile>, Fault> {
    let opened = LockFile::open(|| open_regular(OpenOptions::new().read(true), path));
    none_if_missing(opened, path)
}

/// Opens the handle that's used to lock a directory.
pub(crate) fn directory_lock(path: &Path) -> Result<LockFile, Fault> {
    LockFile::open(|| files::open_directory_lock(path)).map_err(|e| open_fault(path, e))
}

/// Creates a directory that only the user can read, along with its parents, unless it already exists.
pub(crate) fn create_directory(path: &Path) -> IoResult<()> {
    let create = || files::create_private_directory(path);
    let created = match (create(), path.parent()) {
        (Err(e), Some(parent)) if e.kind() == ErrorKind::NotFound => create_directory(parent).and_then(|()| create()),
        (created, _) => created,
    };

    match created {
        Err(e) if e.kind() == ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        created => created.and_then(|()| file_owner::transfer_to_sudo_caller(path)),
    }
}

/// Creates a directory that only the user can write to. If it already exists, checks that nobody else can.
pub(crate) fn ensure_private_directory(path: &Path) -> Result<(), Fault> {
    let meta = match path.symlink_metadata() {
        Ok(meta) if meta.is_dir() => meta,
        _ => create_directory(path)
            .and_then(|()| path.symlink_metadata())
            .map_err(Fault::io("create", path))?,
    };

    if !meta.is_dir() {
        return Err(Fault::Link { path: path.to_owned() });
    }
    if file_owner::is_shared(path, &meta) {
        return Err(Fault::Shared { path: path.to_owned() });
    }
    Ok(())
}

pub(crate) fn list_directory(dir: &Path) -> Result<Vec<PathBuf>, Fault> {
    let list = || -> IoResult<_> { std::fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect() };
    list().map_err(Fault::io("list", dir))
}

/// Returns whether a file has been removed or replaced. Other errors don't count, because on Windows the check can fail
/// while another program briefly has the file open.
pub(crate) fn is_replaced(path: &Path, file: FileId) -> bool {
    match files::id(path) {
        Ok(found) => found != file,
        Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
    }
}

/// Returns whether a path is on a foreign file system, such as NFS, 9p or FUSE.
pub(crate) fn is_foreign(path: &Path) -> bool {
    foreign_file_system(path).is_ok_and(|name| name.is_some())
}

/// Returns whether two paths lead to the same directory, possibly through different mounts. The test is whether a file
/// created in one shows up in the other.
pub(crate) fn is_same_directory(one: &Path, other: &Path) -> bool {
    if files::id(one).is_ok_and(|found| files::id(other).ok() == Some(found)) {
        return true;
    }

    let name = format!(".seen-{}", Id::random());
    let is_seen = File::create_new(one.join(&name)).is_ok() && other.join(&name).exists();
    drop(std::fs::remove_file(one.join(&name)));
    is_seen
}

/// Reads a file that the settings point to. Symlinks are followed, because the user chose the path.
///
/// # Errors
/// Fails if the file is larger than `max_bytes` bytes, or isn't a regular file, since a pipe or device could block.
pub fn read_user_file(path: &Path, max_bytes: u64) -> IoResult<Vec<u8>> {
    let file = files::open_following_links(OpenOptions::new().read(true), path)?;
    read_limited(require_regular(file)?, max_bytes)
}

fn require_regular(file: File) -> IoResult<File> {
    if file.metadata()?.is_file() {
        Ok(file)
    } else {
        Err(Error::other("not a regular file"))
    }
}

fn read_limited(file: File, max_bytes: u64) -> IoResult<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(max_bytes + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max_bytes {
        return Err(Error::other(format!("the file is larger than {max_bytes} bytes")));
    }
    Ok(bytes)
}

fn open_fault(path: &Path, error: Error) -> Fault {
    if files::is_symlink_error(&error) {
        Fault::Link { path: path.to_owned() }
    } else {
        Fault::io("open", path)(error)
    }
}

/// Returns whether a file exists, and hasn't been written for `duration`.
pub(crate) fn is_untouched_for(path: &Path, duration: Duration) -> bool {
    let modified = path.symlink_metadata().and_then(|metadata| metadata.modified());
    modified.is_ok_and(|at| at.elapsed().unwrap_or_default() >= duration)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_over_the_size_limit_is_rejected() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("file");
        std::fs::write(&file, "12345").expect("writable");
        assert_eq!(read_user_file(&file, 5).expect("it fits"), b"12345");
        assert!(read_user_file(&file, 4).is_err());
    }
}
