//! Reads and writes the files in a checkout. Like git, this never follows a link, even on the way to a file.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;
use std::time::UNIX_EPOCH;

use agentcoord_git::RepoPath;
use agentcoord_system::files;
use serde::{Deserialize, Serialize};

use crate::call::file_clock_now;
use crate::limits::MAX_FILE_BYTES;
use crate::version::{FileKind, State, Version};

/// The coarsest timestamps that a file system has.
const CLOCK_TICK_MS: u64 = 2_000;

/// A file's size and times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stamp(u64, u64, u32);

impl Stamp {
    pub(crate) fn new(metadata: &Metadata) -> Self {
        let modified = metadata
            .modified()
            .ok()
            .and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        Self(
            metadata.len(),
            files::changed(metadata),
            modified.unwrap_or_default().subsec_nanos(),
        )
    }

    /// Returns `None` if the file is so new that it could change again without getting another stamp.
    pub(crate) fn if_reliable(metadata: &Metadata) -> Option<Self> {
        (files::changed(metadata) + CLOCK_TICK_MS < file_clock_now()).then(|| Self::new(metadata))
    }
}

/// Returns `None` unless there's a regular file or a link.
pub(crate) fn inspect(root: &Path, path: &RepoPath) -> io::Result<Option<Metadata>> {
    match path.under(root).symlink_metadata() {
        Ok(metadata) => Ok(Some(metadata).filter(|found| found.is_file() || found.is_symlink())),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns what's at a path, with its content. A file that's too large is [`State::Unsaved`].
pub(crate) fn read(root: &Path, path: &RepoPath) -> io::Result<(State, Vec<u8>)> {
    let Some(metadata) = inspect(root, path)?.filter(|_| find_obstacle(root, path).is_none()) else {
        return Ok((State::Missing, Vec::new()));
    };

    let mut content = Vec::new();
    let kind = if metadata.is_symlink() {
        content = path.under(root).read_link()?.into_os_string().into_encoded_bytes();
        FileKind::Link
    } else {
        if metadata.len() <= MAX_FILE_BYTES {
            content.reserve(usize::try_from(metadata.len()).unwrap_or_default());
            let file = files::open_no_follow(File::options().read(true), &path.under(root))?;
            file.take(MAX_FILE_BYTES + 1).read_to_end(&mut content)?;
        }
        FileKind::File(files::permission_bits(&metadata))
    };

    if metadata.len().max(content.len() as u64) > MAX_FILE_BYTES {
        return Ok((State::Unsaved, Vec::new()));
    }
    Ok((State::Saved(Version::new(&content, kind)), content))
}

/// Finds what's in the way of a file: something above it that isn't a directory, or a directory in its place.
pub(crate) fn find_obstacle(root: &Path, path: &RepoPath) -> Option<RepoPath> {
    let find = |path: &RepoPath| path.under(root).symlink_metadata().ok();

    let above = path
        .parents()
        .find(|dir| find(dir).is_some_and(|found| !found.is_dir()));
    above.or_else(|| {
        let found = find(path)?;
        (!found.is_file() && !found.is_symlink()).then(|| path.clone())
    })
}

/// Replaces a file atomically, provided that it's still in the `expected` state. Returns false if it isn't.
pub(crate) fn write(
    root: &Path,
    path: &RepoPath,
    expected: &State,
    kind: FileKind,
    content: &[u8],
) -> io::Result<bool> {
    if find_obstacle(root, path).is_some() {
        return Ok(false);
    }
    let destination = path.under(root);
    let dir = destination.parent().unwrap_or(root);
    fs::create_dir_all(dir)?;

    let mut builder = tempfile::Builder::new();
    builder.prefix(".agentcoord-");
    let draft = match kind {
        FileKind::Link => {
            let link = |draft: &Path| files::copy_link(&files::path_of(content), draft);
            builder.make_in(dir, link)?.into_temp_path()
        }
        FileKind::File(bits) => {
            let mut file = builder.tempfile_in(dir)?;
            file.write_all(content)?;
            if let Some(permissions) = files::permissions(bits) {
                file.as_file().set_permissions(permissions)?;
            }
            file.as_file().sync_all()?;
            file.into_temp_path()
        }
    };

    if read(root, path)?.0 != *expected {
        return Ok(false);
    }
    match expected {
        State::Missing => draft.persist_noclobber(&destination)?,
        State::Saved(_) | State::Unsaved => draft.persist(&destination)?,
    }
    Ok(true)
}

/// Removes a file, provided that it's still in the `expected` state. Returns false if it isn't.
pub(crate) fn remove(root: &Path, path: &RepoPath, expected: &State) -> io::Result<bool> {
    if read(root, path)?.0 != *expected {
        return Ok(false);
    }
    files::remove(&path.under(root))?;
    Ok(true)
}
