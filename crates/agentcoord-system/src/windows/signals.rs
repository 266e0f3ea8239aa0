//! The Windows equivalents of signals: console control events and process termination.

use std::collections::BTreeMap;
use std::io::Result;
use std::os::windows::io::OwnedHandle;
use std::os::windows::process::CommandExt;
use std::process::{Command, ExitStatus};
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};
use windows_sys::Win32::Foundation::STATUS_CONTROL_C_EXIT;
use windows_sys::Win32::System::Threading::{CREATE_NEW_PROCESS_GROUP, CREATE_NO_WINDOW};

use super::calls;

/// A process killed by [`send`] exits with this code plus the signal number.
const KILLED_EXIT_CODE: u32 = 0xE0AC_0000;

/// Handles are multiples of 4, and Windows reuses small ones first. A shell's or coding agent's handles stay below
/// this.
const MAX_HANDLE: usize = 1 << 14;

/// The jobs for the groups that this process has started and not yet killed. `None` means that Windows refused to
/// create one.
static JOBS: Mutex<BTreeMap<u32, Option<OwnedHandle>>> = Mutex::new(BTreeMap::new());

/// A signal, numbered as on Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signal(i32);

#[allow(missing_docs, reason = "the names come from signal(7)")]
impl Signal {
    pub const HUP: Self = Self(1);
    pub const INT: Self = Self(2);
    pub const QUIT: Self = Self(3);
    pub const KILL: Self = Self(9);
    pub const TERM: Self = Self(15);
    pub const STOP: Self = Self(19);
    pub const WINCH: Self = Self(28);

    #[must_use]
    pub const fn as_raw(self) -> i32 {
        self.0
    }
}

/// The signals that ask a process to exit: Ctrl-C, Ctrl-Break, and closing the console.
pub const ENDING: &[Signal] = &[Signal::INT, Signal::TERM, Signal::HUP];

/// The signals that are forwarded to a command.
pub const FORWARDED: &[Signal] = ENDING;

/// Signals that this process catches.
#[derive(Debug)]
pub struct Caught(Vec<(Signal, Source)>);

#[derive(Debug)]
enum Source {
    C(CtrlC),
    Break(CtrlBreak),
    Close(CtrlClose),
}

impl Source {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<()>> {
        match self {
            Self::C(source) => source.poll_recv(cx),
            Self::Break(source) => source.poll_recv(cx),
            Self::Close(source) => source.poll_recv(cx),
        }
    }
}

impl Caught {
    /// Starts catching the given signals. Signals that don't exist on Windows never arrive.
    ///
    /// # Errors
    /// Fails if the system doesn't allow one of them to be caught.
    pub fn of(signals: &[Signal]) -> Result<Self> {
        let mut caught = Vec::new();
        for signal in signals {
            let source = match *signal {
                Signal::INT => Source::C(ctrl_c()?),
                Signal::TERM => Source::Break(ctrl_break()?),
                Signal::HUP => Source::Close(ctrl_close()?),
                _ => continue,
            };
            caught.push((*signal, source));
        }

        Ok(Self(caught))
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) -> Signal {
        std::future::poll_fn(|cx| {
            for (signal, source) in &mut self.0 {
                if source.poll(cx).is_ready() {
                    return Poll::Ready(*signal);
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// Kills a process. If it was registered with [`track_group`], everything it started is killed too, since it gets no
/// chance to clean up. On Windows, only a group can be asked to exit, and no process can be suspended.
pub fn send(pid: u32, signal: Signal) {
    if ![Signal::TERM, Signal::KILL].contains(&signal) {
        return;
    }

    let code = KILLED_EXIT_CODE | signal.as_raw().cast_unsigned();
    let job = JOBS.lock().remove(&pid).flatten();
    let killed = match job {
        Some(job) => calls::terminate_job(&job, code),
        None => calls::terminate(pid, code),
    };
    // The process may have exited already.
    killed.unwrap_or_default();
}

/// Asks a group that was registered with [`track_group`] to exit, or kills it. Other PIDs are ignored, since they may
/// belong to unrelated processes.
pub fn send_to_group(pid: u32, signal: Signal) {
    let is_ours = JOBS.lock().contains_key(&pid);
    if is_ours && (signal == Signal::KILL || calls::send_ctrl_break(pid).is_err()) {
        send(pid, Signal::KILL);
    }
}

/// Asks a process that was registered with [`track_group`] to exit. Its whole group gets Ctrl-Break.
pub fn ask_to_exit(pid: u32) {
    send_to_group(pid, Signal::TERM);
}

/// Ends this process. Windows stops its other threads first.
pub fn exit_immediately(code: i32) -> ! {
    std::process::exit(code)
}

/// Keeps a command's child processes in its group, even after the command exits. Call this right after spawning,
/// because any children that it has already started stay outside the group.
pub fn track_group(pid: u32) {
    JOBS.lock().insert(pid, calls::create_job(pid).ok());
}

/// Prepares a command that will outlive this process.
///
/// A child inherits every pipe that this process inherited, regardless of its own streams. A coding agent that reads a
/// hook's output to the end would then be left waiting for that child too.
pub fn in_background(command: &mut Command) -> &mut Command {
    // Windows has no documented way to list handles, and a shell passes on more than the three standard streams.
    (4..MAX_HANDLE).step_by(4).for_each(calls::disable_inheritance);
    // Give it its own hidden console, so that the programs it starts don't open windows.
    command.creation_flags(CREATE_NEW_PROCESS_GROUP | CREATE_NO_WINDOW)
}

/// Does nothing, because a console has no way to resume a program.
pub fn suspend() {}

/// Runs a command in its own process group, so that it doesn't get Ctrl-C.
pub fn in_new_group(command: &mut Command) -> &mut Command {
    command.creation_flags(CREATE_NEW_PROCESS_GROUP)
}

/// Does nothing, because [`in_background`] has already given this process its own console.
pub fn detach_from_terminal() {}

/// Returns the signal that killed a process, if any.
#[must_use]
pub fn exit_signal(status: ExitStatus) -> Option<i32> {
    let code = status.code()?;
    if code == STATUS_CONTROL_C_EXIT {
        return Some(Signal::INT.as_raw());
    }
    (code.cast_unsigned() & 0xFFFF_0000 == KILLED_EXIT_CODE).then_some(code & 0xFFFF)
}

/// Kills a process group when it's dropped. Unlike on Unix, the group keeps running if this process is killed.
#[derive(Debug)]
pub struct GroupGuard(u32);

impl GroupGuard {
    /// Guards the group of a command that was just started with [`in_new_group`].
    #[must_use]
    pub fn new(group: u32) -> Self {
        track_group(group);
        Self(group)
    }

    /// Stops guarding, and leaves the group running.
    pub fn release(mut self) {
        // No group has this ID.
        self.0 = 0;
    }
}

impl Drop for GroupGuard {
    fn drop(&mut self) {
        send_to_group(self.0, Signal::KILL);
    }
}

/// Does nothing. Unlike on Unix, a command keeps running if this process is killed.
#[derive(Debug)]
pub struct OrphanGuard;

impl OrphanGuard {
    /// Returns a guard that has no effect.
    #[must_use]
    pub fn new(_: u32, _: Duration, _: Option<&std::process::Command>) -> Self {
        Self
    }
}
