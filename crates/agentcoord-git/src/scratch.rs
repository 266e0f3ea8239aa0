//! Scratch worktrees, where hooks and checks run while agents keep editing their own checkouts.
//!
//! A scratch worktree's git directory has the layout of a linked worktree (see gitrepository-layout(5)), but it isn't
//! under `worktrees/`. Git therefore doesn't list it, and tools that show worktrees don't offer it to people.
//!
//! Writing every file of a large repository is slow, so worktrees are kept in pools and reused.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use agentcoord_system::files::{self, path_of};
use agentcoord_system::locks::{self, LockFile};
use agentcoord_system::{machine, signals};

use crate::checkout::Checkout;
use crate::command::Git;
use crate::error::{GitError, Result};

/// Exists while the worktree is in a known state and unused. Whoever deletes it has the worktree.
const FREE_FILE: &str = "free";
/// Locked while the worktree is in use. A worktree that's neither free nor locked was left by a killed process.
const LOCK_FILE: &str = "in-use";
/// Points to the worktree's files.
const ROOT_POINTER: &str = "root";
/// The extension of a worktree that's being deleted.
const DELETED_EXTENSION: &str = "old";

/// A scratch worktree that this process has to itself.
///
/// Unless it's [released](Self::release), the next user replaces it, because processes that were started there may
/// still be writing to it.
#[derive(Debug)]
pub struct ScratchWorktree {
    /// Runs git in it.
    pub git: Git,
    /// Where its files are.
    pub root: PathBuf,
    /// Its own git directory, which also lasts until the worktree is replaced.
    pub git_dir: PathBuf,
    _lock: LockFile,
}

impl ScratchWorktree {
    /// Takes a free worktree from the pool in the directory `pool`, or creates an empty one in the first of `homes`
    /// that can be written to.
    pub fn acquire(checkout: &Checkout, pool: &Path, homes: &[PathBuf]) -> Result<Self> {
        files::create_private_directories(pool).map_err(GitError::io("create", pool))?;

        // Otherwise a worktree that's still being created would look abandoned.
        let pool_lock = open_lock(pool).and_then(|file| locks::lock(&file).map(|()| file));
        let _pool_lock = pool_lock.map_err(GitError::io("lock", pool))?;

        let entries = std::fs::read_dir(pool).map_err(GitError::io("list", pool))?;
        let mut git_dirs: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        git_dirs.sort();
        if let Some(worktree) = git_dirs
            .iter()
            .find_map(|git_dir| Self::reuse_or_delete(git_dir, homes))
        {
            return Ok(worktree);
        }

        // If no home can be used, the last one's error is reported. This value is for an empty list of homes.
        let mut failure = GitError::io("create a scratch worktree for", &checkout.root)(io::ErrorKind::NotFound.into());
        for home in homes {
            match Self::create(checkout, pool, home) {
                Ok(worktree) => return Ok(worktree),
                Err(error) => failure = GitError::io("create a scratch worktree in", home)(error),
            }
        }
        Err(failure)
    }

    /// Treats an ordinary worktree as a scratch worktree, outside any pool. Whatever it has uncommitted will be lost.
    pub fn adopt(worktree: &Checkout) -> Result<Self> {
        Ok(Self {
            git: worktree.git.clone(),
            root: worktree.root.clone(),
            git_dir: worktree.git_dir.clone(),
            _lock: open_lock(&worktree.git_dir).map_err(GitError::io("lock", &worktree.git_dir))?,
        })
    }

    /// Returns the worktree to its pool. Call this once every process that was started there has exited.
    pub fn release(self) {
        // If this fails, the next user creates a new worktree.
        drop(std::fs::write(self.git_dir.join(FREE_FILE), ""));
    }

    /// Deletes the worktree.
    pub fn discard(self) {
        delete_in_background(&[self.root]);
    }

    /// Takes the worktree with this git directory if it's free. If it's broken or was never released, deletes the git
    /// directory instead.
    fn reuse_or_delete(git_dir: &Path, homes: &[PathBuf]) -> Option<Self> {
        // If it can't be locked, another process may be using it.
        let lock = open_lock(git_dir).ok()?;
        locks::try_lock(&lock).ok()?;

        if let Some(root) = find_own_root(git_dir) {
            // The user has chosen another place, though perhaps only for this command.
            if !is_in_any_home(&root, homes) {
                return None;
            }
            // A sandbox may not let us write to a worktree that was created outside it.
            if files::check_writable(&root).is_err() {
                return None;
            }

            let was_free = std::fs::remove_file(git_dir.join(FREE_FILE)).is_ok();
            if was_free {
                return Some(Self {
                    git: Git::at(&root),
                    root,
                    git_dir: git_dir.to_owned(),
                    _lock: lock,
                });
            }
        }

        // Without its git directory, a git that's still running there can't commit. If this fails, the next user tries
        // again.
        drop(lock);
        drop(std::fs::remove_dir_all(git_dir));
        None
    }

    /// Creates an empty worktree in `home`, with its git directory in `pool`.
    fn create(checkout: &Checkout, pool: &Path, home: &Path) -> io::Result<Self> {
        files::create_private_directories(home)?;
        let home = files::real(home)?;
        // A home has to belong to us or to root, whose ID is 0.
        if ![0, machine::user()].contains(&files::owner(&home.metadata()?)) {
            return Err(io::Error::other("it belongs to another user"));
        }

        let others = std::fs::read_dir(&home)?.flatten().map(|entry| entry.path());
        delete_in_background(&others.filter(|root| is_abandoned(root)).collect::<Vec<_>>());

        let mut builder = tempfile::Builder::new();
        if let Some(private) = files::permissions(0o700) {
            builder.permissions(private);
        }
        let root = builder.prefix("").tempdir_in(&home)?.keep();

        let git_dir = pool.join(root.file_name().unwrap_or_default());
        // The repository may store its refs as files or as a reftable, so this provides for both.
        for dir in ["refs", "info", "reftable"] {
            files::create_private_directories(&git_dir.join(dir))?;
        }
        let lock = open_lock(&git_dir)?;
        locks::lock(&lock)?;

        let line = |prefix: &str, path: &Path| [prefix.as_bytes(), path.as_os_str().as_encoded_bytes(), b"\n"].concat();
        std::fs::write(git_dir.join("reftable/tables.list"), "")?;
        std::fs::write(git_dir.join("HEAD"), "ref: refs/heads/.invalid\n")?;
        std::fs::write(git_dir.join("commondir"), line("", &checkout.common_dir))?;
        std::fs::write(root.join(".git"), line("gitdir: ", &git_dir))?;
        files::write_pointer(&root, &git_dir.join(ROOT_POINTER))?;

        Ok(Self {
            git: Git::at(&root),
            root,
            git_dir,
            _lock: lock,
        })
    }
}

fn open_lock(dir: &Path) -> io::Result<LockFile> {
    LockFile::open(|| File::create(dir.join(LOCK_FILE)))
}

/// Returns where the files of the worktree with this git directory are, provided that they point back to it. In a copy
/// of a repository they don't, because the pointer still leads to the original's worktree.
fn find_own_root(git_dir: &Path) -> Option<PathBuf> {
    let root = files::read_pointer(&git_dir.join(ROOT_POINTER)).ok()?;
    (git_dir_of(&root)? == git_dir).then_some(root)
}

fn is_in_any_home(root: &Path, homes: &[PathBuf]) -> bool {
    let mut homes = homes.iter().filter_map(|home| files::real(home).ok());
    homes.any(|home| root.parent() == Some(&home))
}

fn git_dir_of(root: &Path) -> Option<PathBuf> {
    let link = std::fs::read(root.join(".git")).ok()?;
    Some(path_of(link.strip_prefix(b"gitdir: ")?.trim_ascii_end()))
}

fn is_abandoned(root: &Path) -> bool {
    git_dir_of(root).is_some_and(|git_dir| !git_dir.exists())
        || root.extension().is_some_and(|extension| extension == DELETED_EXTENSION)
}

/// Deleting a worktree can take a minute. Renaming it first marks it for the next attempt, so errors don't matter.
fn delete_in_background(roots: &[PathBuf]) {
    if roots.is_empty() {
        return;
    }

    let renamed: Vec<PathBuf> = roots
        .iter()
        .map(|root| root.with_extension(DELETED_EXTENSION))
        .collect();
    for (root, new_name) in roots.iter().zip(&renamed) {
        drop(std::fs::rename(root, new_name));
    }

    let mut shell = Command::new("sh");
    shell.args(["-c", r#"rm -rf -- "$@" &"#, "sh"]).args(&renamed);
    signals::in_background(signals::in_new_group(&mut shell));
    shell.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());

    // Where there's no shell, the caller has to wait.
    if shell.status().is_err() {
        renamed.iter().for_each(|root| drop(std::fs::remove_dir_all(root)));
    }
}
