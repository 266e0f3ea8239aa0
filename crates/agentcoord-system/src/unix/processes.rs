//! Inspects running processes.

use std::io::Result;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::test_kill_process;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

#[cfg_attr(not(any(target_os = "macos", feature = "portable")), path = "processes_linux.rs")]
#[cfg_attr(any(target_os = "macos", feature = "portable"), path = "processes_portable.rs")]
mod kernel;

pub(crate) use self::kernel::list_with_groups;
pub use self::kernel::{command_line, cpu_times, end_of, list, list_detached};

/// Returns whether no process has this PID. On a system that hides other users' processes, a hidden process looks like
/// one that has exited, so this uses a null signal to tell them apart.
#[must_use]
pub fn is_gone(pid: u32) -> bool {
    super::signals::to_pid(pid).is_none_or(|pid| test_kill_process(pid) == Err(Errno::SRCH))
}

/// A descriptor that becomes readable when a process exits.
pub type End = OwnedFd;

/// Waits up to `timeout` for a process to exit. Returns whether it did.
#[must_use]
pub fn ends_within(end: &End, timeout: Duration) -> bool {
    let timeout = Timespec::try_from(timeout).ok();
    poll(&mut [PollFd::new(end, PollFlags::IN)], timeout.as_ref()).is_ok_and(|ended| ended > 0)
}

/// Returns a future that resolves when a process exits.
///
/// # Errors
/// Fails if the runtime can't watch the process.
#[allow(
    deprecated,
    reason = "the replacement is unsafe, and moving in an OwnedFd meets all of its requirements"
)]
pub fn ended(end: End) -> Result<impl Future<Output = ()> + Send + 'static> {
    let end = AsyncFd::with_interest(end, Interest::READABLE)?;
    Ok(async move {
        if end.readable().await.is_err() {
            std::future::pending::<()>().await;
        }
    })
}
