//! Opens the files of a state directory: regular files only, never through a link, in directories that no other user
//! owns or can write. Also reads files that a configuration names, which may be of any kind.

use std::fs::{File, OpenOptions};
use std::io::{Error, ErrorKind, Read, Result as IoResult};
use std::path::{Path, PathBuf};

use agentcoord_core::ids::Id;
use agentcoord_system::files::{self, FileId};
use agentcoord_system::machine::foreign_file_system;

use crate::error::Fault;
use crate::{file_owner, layout};

/// Most bytes of a short text in a state directory.
const TEXT: u64 = 64 * 1024;

/// Opens a file for reading and writing, and creates it when it does not exist.
pub(crate) fn file(path: &Path) -> Result<File, Fault> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false);
    let opened = files::open_itself(&mut options, path).and_then(regular);
    opened
        .and_then(|file| file_owner::hand_over(path).map(|()| file))
        .map_err(|e| fault(path, e))
}

/// Opens a file for reading; none when it does not exist.
pub(crate) fn existing(path: &Path) -> Result<Option<File>, Fault> {
    if_there(OpenOptions::new().read(true), path)
}

/// Opens a file for writing; none when it does not exist.
pub(crate) fn existing_for_writes(path: &Path) -> Result<Option<File>, Fault> {
    if_there(OpenOptions::new().write(true), path)
}

fn if_there(options: &mut OpenOptions, path: &Path) -> Result<Option<File>, Fault> {
    match files::open_itself(options, path).and_then(regular) {
        Ok(file) => Ok(Some(file)),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
        Err(e) => Err(fault(path, e)),
    }
}

/// Reads a short text; none when the file does not exist.
pub(crate) fn text(path: &Path) -> Result<Option<String>, Fault> {
    let Some(file) = existing(path)? else { return Ok(None) };
    let bytes = limited(file, TEXT).map_err(Fault::io("read", path))?;
    Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
}

/// Replaces the text of a file. Readers see the old text or the new one, also after a power cut.
pub(crate) fn replace(path: &Path, text: &str) -> Result<(), Fault> {
    replace_from(path, text.as_bytes())
}

/// As [`replace`], with everything that can be read from `content`.
pub(crate) fn replace_from(path: &Path, mut content: impl Read) -> Result<(), Fault> {
    let draft = layout::draft(path);
    let mut out = file(&draft)?;
    let written = (|| {
        out.set_len(0)?;
        std::io::copy(&mut content, &mut out)?;
        // Without this, a power cut could leave the new name with an empty file.
        out.sync_data()?;
        files::replace(&draft, path)
    })();
    written.map_err(Fault::io("write", path))
}

/// Opens what locks a directory.
pub(crate) fn directory_lock(path: &Path) -> Result<File, Fault> {
    files::open_directory_lock(path).map_err(|e| fault(path, e))
}

/// Creates a directory that only the user can read, with its parents, unless it exists.
pub(crate) fn create_directory(path: &Path) -> IoResult<()> {
    let create = || files::create_private_directory(path);
    let created = match (create(), path.parent()) {
        (Err(e), Some(parent)) if e.kind() == ErrorKind::NotFound => create_directory(parent).and_then(|()| create()),
        (created, _) => created,
    };
    match created {
        Err(e) if e.kind() == ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        created => created.and_then(|()| file_owner::hand_over(path)),
    }
}

/// Creates a directory that only the user can write, or checks that an existing one is such a directory.
pub(crate) fn directory(path: &Path) -> Result<(), Fault> {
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

pub(crate) fn entries(dir: &Path) -> Result<Vec<PathBuf>, Fault> {
    let list = || -> IoResult<_> { std::fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect() };
    list().map_err(Fault::io("list", dir))
}

/// Returns whether a file was removed, or another one has its name. A look can also fail for other reasons: on Windows,
/// another program can have the file open for a moment.
pub(crate) fn is_replaced(path: &Path, file: FileId) -> bool {
    match files::id(path) {
        Ok(found) => found != file,
        Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
    }
}

/// Returns whether a path lies on a foreign file system, such as NFS, 9p or FUSE.
pub(crate) fn is_foreign(path: &Path) -> bool {
    foreign_file_system(path).is_ok_and(|name| name.is_some())
}

/// Returns whether two paths are one directory, perhaps through two mounts: a file that is made in one is seen in the
/// other.
pub(crate) fn is_one_directory(one: &Path, other: &Path) -> bool {
    if files::id(one).is_ok_and(|found| files::id(other).ok() == Some(found)) {
        return true;
    }
    let name = format!(".seen-{}", Id::random());
    let is_seen = File::create_new(one.join(&name)).is_ok() && other.join(&name).exists();
    drop(std::fs::remove_file(one.join(&name)));
    is_seen
}

/// Reads a file that a configuration names. Links are followed, because the user has chosen the file.
///
/// # Errors
/// When the file is not a regular file, so that a pipe or a device never blocks, or when it has more bytes than `most`.
pub fn read_named(path: &Path, most: u64) -> IoResult<Vec<u8>> {
    limited(
        regular(files::open_followed(OpenOptions::new().read(true), path)?)?,
        most,
    )
}

fn regular(file: File) -> IoResult<File> {
    if file.metadata()?.is_file() {
        Ok(file)
    } else {
        Err(Error::other("it is not a regular file"))
    }
}

fn limited(file: File, most: u64) -> IoResult<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(most + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > most {
        return Err(Error::other(format!("it has more than {most} bytes")));
    }
    Ok(bytes)
}

fn fault(path: &Path, error: Error) -> Fault {
    if files::is_link_refused(&error) {
        Fault::Link { path: path.to_owned() }
    } else {
        Fault::io("open", path)(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_files_are_regular_and_limited() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("file");
        std::fs::write(&file, "12345").expect("writable");
        assert_eq!(read_named(&file, 5).expect("it fits"), b"12345");
        assert!(read_named(&file, 4).is_err());
    }
}
