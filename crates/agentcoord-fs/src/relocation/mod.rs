//! Where the state of a repository lies that is on a foreign file system, such as NFS, 9p or FUSE.
//!
//! Two mounts or machines that use such a file system do not see each other's file locks and shared memory, so two
//! agents could get one lock. The state then lies on a disk of this machine, below the user's directory for state.
//! Other machines that use the repository do not see it.
//!
//! All ways to the repository on this machine must lead to the same state. Its path does not identify a repository,
//! because it can be mounted twice; nor does its first commit, which a new repository lacks and clones share. So the
//! repository names its state directory, in an empty file: to create one needs no lock, and machines do not overwrite
//! each other's names. The state directory has a link back, which shows that a copy of the repository is another one.
//!
//! `beside` is the place that a state directory has on a disk of this machine: in the git directory.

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

/// Length of the name of a state directory.
const NAME: usize = 16;

/// Returns whether a path lies on a foreign file system, such as NFS, 9p or FUSE.
#[must_use]
pub fn is_foreign(path: &Path) -> bool {
    open::is_foreign(path)
}

/// Returns the place beside its repository to which a state directory would belong; none unless it was relocated.
#[must_use]
pub fn beside(state_dir: &Path) -> Option<PathBuf> {
    read_pointer(&layout::repository(state_dir)).ok()
}

/// Returns the state directory of a repository: `beside` it, or below `home`. Changes nothing.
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
    // The repository may lie on a disk of this machine, and be mounted a second time.
    let direct = host_id::last_path(beside)
        .ok()
        .flatten()
        .filter(|path| path.exists() && !is_foreign(path));
    // A repository that was here before may have left its state.
    let is_free = |dir: &PathBuf| self::beside(dir).is_none();
    direct
        .or_else(|| (0..).map(|n| home.join(new_name(beside, n))).find(is_free))
        .unwrap_or_else(|| beside.to_owned())
}

/// Creates the state directory that [`place`] returns, and moves the state there that the repository has. Returns it.
///
/// # Errors
/// `Unavailable` on I/O errors, and when another process is busy with the state: it stays whole, and the next call goes on.
pub fn settle(beside: &Path, home: &Path) -> Result<PathBuf> {
    let is_settled = |dir: &Path| {
        let link = self::beside(dir);
        dir.parent() != Some(home) || link.is_some_and(|known| known == beside || known.exists())
    };
    let dir = place(beside, home);
    // Opening a directory that can hold no state says why.
    if is_settled(&dir) || !StateDir::can_be_at(home) {
        return Ok(dir);
    }
    open::directory(home)?;
    let _lock = file_lock::lock_directory(home)?;
    // Another process may have settled it, perhaps under another path of the repository.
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

/// Returns whether a state directory is that of a repository. It also is when the repository has moved.
fn belongs(dir: &Path, beside: &Path) -> bool {
    let is_same = |known: &Path| known == beside || !known.exists() || open::is_one_directory(known, beside);
    self::beside(dir).is_some_and(|known| is_same(&known))
}

/// Returns the names of state directories that a repository has, on any machine.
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

/// Writes the name of the state directory into the repository, and removes those that a copy of a repository has
/// brought along.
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
