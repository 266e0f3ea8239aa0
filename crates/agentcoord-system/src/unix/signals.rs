//! Sends signals to other processes, and catches those sent to this one.

use std::io::Result;
use std::process::{Command, ExitStatus};
use std::task::Poll;

use rustix::process::{Pid, kill_current_process_group, kill_process, kill_process_group, setsid};
use tokio::signal::unix::{SignalKind, signal};

pub use rustix::process::Signal;

pub use super::guards::{GroupGuard, OrphanGuard};

/// The signals that ask a process to exit.
pub const ENDING: &[Signal] = &[Signal::INT, Signal::TERM, Signal::HUP];

/// The signals that are forwarded to a command.
pub const FORWARDED: &[Signal] = &[
    Signal::INT,
    Signal::TERM,
    Signal::HUP,
    Signal::QUIT,
    Signal::USR1,
    Signal::USR2,
];

/// Signals that this process catches.
#[derive(Debug)]
pub struct Caught(Vec<(Signal, tokio::signal::unix::Signal)>);

impl Caught {
    /// Starts catching the given signals. If SIGHUP is ignored, as it is under `nohup`, it stays that way.
    ///
    /// # Errors
    /// Fails if the system doesn't allow one of them to be caught.
    pub fn of(signals: &[Signal]) -> Result<Self> {
        let mut streams = Vec::new();
        for &wanted in signals {
            if wanted == Signal::HUP && is_ignored(wanted) {
                continue;
            }
            streams.push((wanted, signal(SignalKind::from_raw(wanted.as_raw()))?));
        }
        Ok(Self(streams))
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) -> Signal {
        std::future::poll_fn(|cx| {
            for (signal, stream) in &mut self.0 {
                if stream.poll_recv(cx).is_ready() {
                    return Poll::Ready(*signal);
                }
            }
            Poll::Pending
        })
        .await
    }
}

#[allow(unsafe_code, reason = "only libc can read a signal's disposition")]
fn is_ignored(signal: Signal) -> bool {
    // SAFETY: all zeros is a valid `sigaction`, and without a new action, the call only writes the current one.
    unsafe {
        let mut current: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal.as_raw(), std::ptr::null(), &raw mut current) == 0
            && current.sa_sigaction == libc::SIG_IGN
    }
}

/// Converts a PID to the system's type. Returns `None` if no process could have it.
pub(crate) fn to_pid(pid: u32) -> Option<Pid> {
    i32::try_from(pid).ok().and_then(Pid::from_raw)
}

/// Sends a signal to a process. Does nothing if it has already exited.
pub fn send(pid: u32, signal: Signal) {
    if let Some(pid) = to_pid(pid) {
        kill_process(pid, signal).unwrap_or_default();
    }
}

/// Sends a signal to a process group, given the PID of the process that was started with [`in_new_group`]. Does nothing
/// if they've all exited.
pub fn send_to_group(pid: u32, signal: Signal) {
    if let Some(pid) = to_pid(pid) {
        kill_process_group(pid, signal).unwrap_or_default();
    }
}

/// Asks a process that was started with [`in_new_group`] to exit. Its children are left alone.
pub fn ask_to_exit(pid: u32) {
    send(pid, Signal::TERM);
}

/// Ends this process without running its libraries' exit handlers, which could wait for a thread that's stuck.
#[allow(unsafe_code, reason = "only libc has `_exit`")]
pub fn exit_immediately(code: i32) -> ! {
    // SAFETY: the call has no requirements.
    unsafe { libc::_exit(code) }
}

/// Suspends this process group, as Ctrl-Z does. The system ignores this if there's no shell to resume it.
pub fn suspend() {
    kill_current_process_group(Signal::TSTP).unwrap_or_default();
}

/// Runs a command in its own process group, so that it doesn't get signals sent to this process's group.
pub fn in_new_group(command: &mut Command) -> &mut Command {
    std::os::unix::process::CommandExt::process_group(command, 0)
}

/// Does nothing on Unix, where a command's child processes stay in its group.
pub fn track_group(_: u32) {}

/// Prepares a command that will outlive this process. Does nothing on Unix, where it only inherits the streams it's
/// given.
pub fn in_background(command: &mut Command) -> &mut Command {
    command
}

/// Detaches from the parent's terminal and process group, so that their signals don't reach this process.
pub fn detach_from_terminal() {
    // This fails if the process is already a session leader.
    setsid().map(drop).unwrap_or_default();
}

/// Returns the signal that killed a process, if any.
#[must_use]
pub fn exit_signal(status: ExitStatus) -> Option<i32> {
    std::os::unix::process::ExitStatusExt::signal(&status)
}
