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
//! Throughout this module, `beside` is where the state directory would normally be: inside the git directory.

mod adoption;

use std::fs;
use std::path::{Path, PathBuf};

use agentcoord_core::Result;
use agentcoord_core::op::sha256;
use agentcoord_system::files::{read_pointer, replace, write_pointer};

pub use self::adoption::refuse_older;
use crate::error::Fault;
use crate::ipc::file_lock;
use crate::state_dir::{StateDir, host_id};
use crate::{layout, open};

/// The length of a state directory's name.
const NAME: usize = 16;

/// Returns whether a path is on a foreign file system, such as NFS, 9p or FUSE.
#[must_use]
pub fn is_foreign(path: &Path) -> bool {
    open::is_foreign(path)
}

/// Returns where a relocated state directory would normally be in its repository, or `None` if it wasn't relocated.
#[must_use]
pub fn beside(state_dir: &Path) -> Option<PathBuf> {
    read_pointer(&layout::repository(state_dir)).ok()
}

/// Returns a repository's state directory, which is either `beside` or under `home`. Nothing is changed on disk.
#[must_use]
pub fn place(beside: &Path, home: &Path) -> PathBuf {
    if let Some(known) = names(beside)
        .into_iter()
        .map(|name| home.join(name))
        .find(|dir| belongs(dir, beside))
    {
        return known;
    }
    if !beside.parent().is_some_and(is_foreign) {
        return beside.to_owned();
    }
    // The repository may be a second mount of a directory that's on a local disk.
    let direct = host_id::last_path(beside)
        .ok()
        .flatten()
        .filter(|path| path.exists() && !is_foreign(path));
    // An earlier repository at the same path may have left its state behind.
    let is_free = |dir: &PathBuf| self::beside(dir).is_none();
    direct
        .or_else(|| (0..).map(|n| home.join(new_name(beside, n))).find(is_free))
        .unwrap_or_else(|| beside.to_owned())
}

/// Creates and returns the state directory that [`place`] picks, and moves the repository's existing state into it.
///
/// # Errors
/// `Unavailable` on I/O errors, or if another process is busy with the state. The state stays intact, and the next call
/// picks up where this one stopped.
pub fn settle(beside: &Path, home: &Path) -> Result<PathBuf> {
    let is_settled = |dir: &Path| {
        let link = self::beside(dir);
        dir.parent() != Some(home) || link.is_some_and(|known| known == beside || known.exists())
    };
    let dir = place(beside, home);
    // If the directory can't hold any state, the caller will find out why when it opens it.
    if is_settled(&dir) || !StateDir::can_be_at(home) {
        return Ok(dir);
    }
    open::directory(home)?;
    let _lock = file_lock::lock_directory(home)?;
    // Another process may have just done this, possibly through a different path to the repository.
    let dir = place(beside, home);
    if is_settled(&dir) {
        return Ok(dir);
    }
    open::directory(&dir)?;
    if self::beside(&dir).is_none() {
        adoption::adopt(beside, &dir)?;
    }
    name(beside, &dir)?;
    let link = layout::repository(&dir);
    let draft = layout::draft(&link);
    let linked = write_pointer(beside, &draft).and_then(|()| replace(&draft, &link));
    linked.map_err(Fault::io("write", &link))?;
    Ok(dir)
}

fn new_name(beside: &Path, number: u32) -> String {
    let path = beside.as_os_str().as_encoded_bytes();
    sha256(&[path, &number.to_le_bytes()].concat())[..NAME].to_owned()
}

/// Returns whether a state directory belongs to a repository, even if the repository has moved.
fn belongs(dir: &Path, beside: &Path) -> bool {
    let is_same = |known: &Path| known == beside || !known.exists() || open::is_one_directory(known, beside);
    self::beside(dir).is_some_and(|known| is_same(&known))
}

/// Returns the names of a repository's state directories on all machines.
fn names(beside: &Path) -> Vec<String> {
    let is_name = |name: &String| name.len() == NAME && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    let Ok(entries) = fs::read_dir(layout::elsewhere(beside)) else {
        return Vec::new();
    };
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(is_name).collect();
    names.sort();
    names
}

/// Records the state directory's name in the repository, and removes any names that it inherited by being copied.
fn name(beside: &Path, dir: &Path) -> Result<(), Fault> {
    let own = layout::elsewhere(beside).join(dir.file_name().unwrap_or_default());
    fs::create_dir_all(layout::elsewhere(beside)).map_err(Fault::io("create", &own))?;
    open::file(&own)?;
    for known in names(beside)
        .into_iter()
        .filter(|name| dir.with_file_name(name).exists())
    {
        let known = own.with_file_name(known);
        if known != own {
            fs::remove_file(&known).map_err(Fault::io("delete", &known))?;
        }
    }
    Ok(())
}
