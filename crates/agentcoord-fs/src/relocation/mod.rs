//! Decides where to keep the state of a repository that's on a foreign file system, such as NFS, 9p or FUSE.
//!
//! On these file systems, different mounts or machines can't see each other's file locks or shared memory, so two
//! agents could acquire the same lock. The state is therefore kept on a local disk, under the user's state home, where
//! other machines that use the repository can't see it.
//!
//! Every path to the repository on this machine must lead to the same state. A repository can't be identified by its
//! path, because it can be mounted twice, or by its first commit, which clones share and a new repository lacks. So the
//! repository records its state directory's name as an empty file. Creating one needs no lock, and machines don't
//! overwrite each other's entries. The state directory links back to the repository, which distinguishes the original
//! from a copy.
//!
//! A repository refers in the same way to the state that its directory had before `git init`.
//!
//! Throughout this module, `default_dir` is where the state directory would normally be: inside the git directory.

mod adoption;

use std::fs;
use std::path::{Path, PathBuf};

use agentcoord_core::Result;
use agentcoord_core::op::sha256;
use agentcoord_system::files::{read_pointer, replace, write_pointer};

use crate::error::Fault;
use crate::ipc::file_lock;
use crate::namespace::Namespace;
use crate::state_dir::{StateDir, host_id};
use crate::{layout, open};

/// The length of a state directory's name.
const NAME_LENGTH: usize = 16;

/// Returns whether a path is on a foreign file system, such as NFS, 9p or FUSE.
#[must_use]
pub fn is_foreign(path: &Path) -> bool {
    open::is_foreign(path)
}

/// Returns where a relocated state directory would normally be in its repository, or `None` if it wasn't relocated.
#[must_use]
pub fn default_location(state_dir: &Path) -> Option<PathBuf> {
    read_pointer(&layout::repository_link(state_dir)).ok()
}

/// Returns a repository's state directory, which is either `default_dir` or under `home`. Nothing is changed on disk.
#[must_use]
pub fn locate_state_dir(default_dir: &Path, home: &Path) -> PathBuf {
    // The state may already have been relocated.
    let mut recorded = recorded_names(default_dir).into_iter().map(|name| home.join(name));
    if let Some(dir) = recorded.find(|dir| belongs_to(dir, default_dir)) {
        return dir;
    }

    // A repository on a local disk keeps its state in its git directory.
    if !default_dir.parent().is_some_and(is_foreign) {
        return default_dir.to_owned();
    }

    // The repository may be a second mount of a directory that's on a local disk.
    if let Ok(Some(path)) = host_id::last_path(default_dir)
        && path.exists()
        && !is_foreign(&path)
    {
        return path;
    }

    // Pick a new directory. An earlier repository at the same path may have left its state behind, so skip any
    // directory that already links back to a repository.
    (0..)
        .map(|number| home.join(generate_name(default_dir, number)))
        .find(|dir| default_location(dir).is_none())
        .unwrap_or_else(|| default_dir.to_owned())
}

/// Creates and returns the directory that [`locate_state_dir`] picks, and moves the repository's state into it.
///
/// # Errors
/// `Unavailable` on I/O errors, or if another process is busy with the state. The state stays intact, and the next call
/// picks up where this one stopped.
pub fn prepare_state_dir(default_dir: &Path, home: &Path) -> Result<PathBuf> {
    let dir = locate_state_dir(default_dir, home);
    // If the directory can't hold any state, the caller will find out why when it opens it.
    if is_prepared(&dir, default_dir, home) || !StateDir::is_usable_path(home) {
        return Ok(dir);
    }

    open::ensure_private_directory(home)?;
    let _lock = file_lock::lock_directory(home)?;
    // Another process may have just done this, possibly through a different path to the repository.
    let dir = locate_state_dir(default_dir, home);
    if is_prepared(&dir, default_dir, home) {
        return Ok(dir);
    }

    open::ensure_private_directory(&dir)?;
    // The link is written last, so without one, the state hasn't been moved here completely.
    if default_location(&dir).is_none() {
        adoption::adopt(default_dir, &dir)?;
    }
    record_name(default_dir, &dir)?;
    write_repository_link(&dir, default_dir)?;
    Ok(dir)
}

/// Returns whether `dir` is a state directory that has been written to, and doesn't belong to another repository.
#[must_use]
pub fn is_available_to(dir: &Path, default_dir: &Path) -> bool {
    if !StateDir::exists(dir) || default_location(dir).is_some_and(|linked| linked != default_dir) {
        return false;
    }
    let Ok(state_dir) = StateDir::open(dir) else {
        return false;
    };

    // Data that can't be read mustn't be hidden. The caller will get the error when it opens it.
    let is_used = |name: &String| Namespace::open(&state_dir, name).and_then(|namespace| namespace.is_used());
    let names = state_dir.namespaces().unwrap_or_default();
    names.iter().any(|name| is_used(name).unwrap_or(true))
}

/// Makes `dir`, which is under the user's state home, the repository's state directory.
pub fn link_state_dir(default_dir: &Path, dir: &Path) -> Result<()> {
    // Two threads would write to the same temporary file.
    let _lock = file_lock::lock_directory(dir)?;
    open::ensure_private_directory(default_dir)?;
    record_name(default_dir, dir)?;
    Ok(write_repository_link(dir, default_dir)?)
}

/// Returns whether the state directory `dir` can be used as it is.
fn is_prepared(dir: &Path, default_dir: &Path, home: &Path) -> bool {
    let is_relocated = dir.parent() == Some(home);
    if !is_relocated {
        return true;
    }

    match default_location(dir) {
        // The link may be another path to this repository. If it leads nowhere, the repository has moved, and the link
        // has to be updated.
        Some(linked) => linked == default_dir || linked.exists(),
        None => false,
    }
}

/// Atomically links the state directory `dir` back to its repository.
fn write_repository_link(dir: &Path, default_dir: &Path) -> Result<(), Fault> {
    let link = layout::repository_link(dir);
    let temp_file = layout::temp_file(&link);
    write_pointer(default_dir, &temp_file)
        .and_then(|()| replace(&temp_file, &link))
        .map_err(Fault::io("write", &link))
}

/// Derives a state directory's name from its repository's path. Each `number` gives a different name.
fn generate_name(default_dir: &Path, number: u32) -> String {
    let path = default_dir.as_os_str().as_encoded_bytes();
    sha256(&[path, &number.to_le_bytes()].concat())[..NAME_LENGTH].to_owned()
}

/// Returns whether a state directory belongs to a repository, even if the repository has moved.
fn belongs_to(dir: &Path, default_dir: &Path) -> bool {
    let Some(linked) = default_location(dir) else {
        return false;
    };
    if linked == default_dir {
        return true;
    }

    // If nothing is left at the linked path, the repository has moved from there.
    if !linked.exists() {
        return true;
    }

    // The linked path is either another mount of this repository, or the original that it was copied from.
    open::is_same_directory(&linked, default_dir)
}

/// Returns the names of a repository's state directories on all machines.
fn recorded_names(default_dir: &Path) -> Vec<String> {
    let is_name = |name: &String| name.len() == NAME_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    let Ok(entries) = fs::read_dir(layout::relocation_index(default_dir)) else {
        return Vec::new();
    };

    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(is_name).collect();
    names.sort();
    names
}

/// Records the state directory's name in the repository, and removes any names that it inherited by being copied.
fn record_name(default_dir: &Path, dir: &Path) -> Result<(), Fault> {
    let index = layout::relocation_index(default_dir);
    let own_entry = index.join(dir.file_name().unwrap_or_default());
    fs::create_dir_all(&index).map_err(Fault::io("create", &own_entry))?;
    open::file(&own_entry)?;

    // Another name that has a state directory on this machine belongs to the repository that this one was copied from.
    // The remaining names belong to other machines.
    for name in recorded_names(default_dir) {
        let entry = index.join(&name);
        let is_on_this_machine = dir.with_file_name(&name).exists();
        if entry != own_entry && is_on_this_machine {
            fs::remove_file(&entry).map_err(Fault::io("delete", &entry))?;
        }
    }
    Ok(())
}
