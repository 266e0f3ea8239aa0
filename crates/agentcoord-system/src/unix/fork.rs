//! Keeps a forked child from inheriting file locks.
//!
//! Our locks belong to an open file, which a child shares with its parent. If the parent were killed, its locks would
//! last as long as the child. So the child gives up its copy of every lock file before `fork` returns.
#![allow(unsafe_code, reason = "only libc offers fork handlers")]

use std::cell::Cell;
use std::fs::File;
use std::io;
use std::mem::ManuallyDrop;
use std::ops::Deref;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, Once, OnceLock, PoisonError};

/// Locked for the duration of every fork. Unlike parking_lot's, std's mutex can be unlocked in the child.
static REGISTRY: Mutex<Registry> = Mutex::new(Registry {
    descriptors: Vec::new(),
    forks: 0,
});

static DEPTH: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static HELD_DURING_FORK: Cell<Option<MutexGuard<'static, Registry>>> = const { Cell::new(None) };
}

struct Registry {
    /// The descriptor of every [`LockFile`] that this process has open.
    descriptors: Vec<RawFd>,
    /// How many times this process has forked.
    forks: u64,
}

/// An open file that can be locked. A forked child doesn't share it, so its locks never outlive this process.
#[derive(Debug)]
pub struct LockFile {
    file: ManuallyDrop<File>,
    depth: usize,
}

impl LockFile {
    /// Opens a file by calling `open`, which is called again if another thread forks in the meantime.
    pub fn open<E>(open: impl Fn() -> Result<File, E>) -> Result<Self, E> {
        let depth = depth();
        loop {
            let forks = registry().forks;
            let file = above_standard_streams(open()?);

            let mut registry = registry();
            if registry.forks == forks {
                registry.descriptors.push(file.as_raw_fd());
                let file = ManuallyDrop::new(file);
                return Ok(Self { file, depth });
            }
        }
    }

    /// Returns the file to take locks on. Fails in a forked child, where a lock on it wouldn't exclude anyone.
    pub(super) fn lockable(&self) -> io::Result<&File> {
        if self.depth == depth() {
            Ok(&self.file)
        } else {
            Err(io::Error::other("it was opened before this process was forked"))
        }
    }
}

impl Deref for LockFile {
    type Target = File;

    fn deref(&self) -> &File {
        &self.file
    }
}

impl Drop for LockFile {
    fn drop(&mut self) {
        // Close the file while the registry is locked, or a fork could come in between.
        let mut registry = registry();
        let descriptor = self.file.as_raw_fd();
        registry.descriptors.retain(|other| *other != descriptor);
        // SAFETY: the file isn't used again.
        unsafe { ManuallyDrop::drop(&mut self.file) };
    }
}

/// Moves a file that has taken the place of a closed stdin, stdout or stderr, which the program may print to or reopen.
pub(super) fn above_standard_streams(file: File) -> File {
    if file.as_raw_fd() > libc::STDERR_FILENO {
        return file;
    }
    file.try_clone().unwrap_or(file)
}

/// Returns how many forks separate this process from the one that first called this function.
pub(crate) fn depth() -> usize {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| install_handlers(before_fork, in_parent, in_child));
    DEPTH.load(Ordering::Relaxed)
}

/// Returns whether the program has closed descriptors that it didn't open, as a daemon does after it forks. This only
/// notices what happens after the first call.
#[must_use]
pub fn has_closed_descriptors() -> bool {
    // Keep a pipe open for no other purpose. If its descriptor stops referring to the same inode, it has been closed.
    static CANARY: OnceLock<Option<(File, u64)>> = OnceLock::new();
    let canary = CANARY.get_or_init(|| {
        let pipe = File::from(OwnedFd::from(io::pipe().ok()?.0));
        let inode = pipe.metadata().ok()?.ino();
        Some((pipe, inode))
    });

    let Some((pipe, inode)) = canary else {
        // Without the pipe, there's no way to tell.
        return false;
    };
    let is_intact = pipe.metadata().is_ok_and(|meta| meta.ino() == *inode);
    !is_intact
}

/// Has `fork` call these functions, on the thread that forks.
pub(super) fn install_handlers(before: extern "C" fn(), in_parent: extern "C" fn(), in_child: extern "C" fn()) {
    // SAFETY: the handlers are safe functions, and this library is never unloaded.
    let code = unsafe { libc::pthread_atfork(Some(before), Some(in_parent), Some(in_child)) };
    assert_eq!(code, 0, "out of memory for fork handlers");
}

fn registry() -> MutexGuard<'static, Registry> {
    REGISTRY.lock().unwrap_or_else(PoisonError::into_inner)
}

extern "C" fn before_fork() {
    HELD_DURING_FORK.set(Some(registry()));
}

extern "C" fn in_parent() {
    if let Some(mut registry) = HELD_DURING_FORK.take() {
        registry.forks += 1;
    }
}

/// Points the inherited descriptors at `/dev/null`. Closing them instead would let their numbers be reused while the
/// inherited [`LockFile`]s still refer to them.
extern "C" fn in_child() {
    DEPTH.fetch_add(1, Ordering::Relaxed);

    let Some(mut registry) = HELD_DURING_FORK.take() else {
        return;
    };
    // Without a spare descriptor, the parent's locks last until the child exits too. That's slow, but never wrong.
    let null = File::open("/dev/null");
    for descriptor in registry.descriptors.drain(..) {
        if let Ok(null) = &null {
            // SAFETY: the descriptor belongs to a `LockFile`, and stays open.
            unsafe {
                libc::dup2(null.as_raw_fd(), descriptor);
                libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC);
            }
        }
    }
}
