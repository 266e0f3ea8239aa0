//! What Windows has in the place of signals: the keys of a console, and the end of processes.

use std::collections::BTreeMap;
use std::io::Result;
use std::os::windows::io::OwnedHandle;
use std::os::windows::process::CommandExt;
use std::process::{Command, ExitStatus};
use std::task::{Context, Poll};

use parking_lot::Mutex;
use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};
use windows_sys::Win32::Foundation::STATUS_CONTROL_C_EXIT;
use windows_sys::Win32::System::Threading::{CREATE_NEW_PROCESS_GROUP, CREATE_NO_WINDOW};

use super::calls;

/// A process that [`send`] has ended returns this code and the number of the signal.
const ENDED: u32 = 0xE0AC_0000;

/// Handles are multiples of 4, and Windows reuses small ones first. Those of a shell or a coding agent stay below this.
const HANDLES: usize = 1 << 14;

/// The jobs of the groups that this process has started and not yet killed; none where Windows has refused one.
static JOBS: Mutex<BTreeMap<u32, Option<OwnedHandle>>> = Mutex::new(BTreeMap::new());

/// A signal, with the number that it has on Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signal(i32);

#[allow(missing_docs, reason = "the names are those of signal(7)")]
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

/// The signals that ask a process to end: Ctrl-C, Ctrl-Break, and the end of the console.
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
    /// Begins to catch signals. Those that Windows does not have never come.
    ///
    /// # Errors
    /// When the system refuses to catch one.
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

/// Ends a process. One that [`hold_group`] knows ends with all that it has started, because it gets no chance to end them
/// itself. Only a group can be asked to end, and no process can be stopped for a while.
pub fn send(pid: u32, signal: Signal) {
    if [Signal::TERM, Signal::KILL].contains(&signal) {
        let code = ENDED | signal.as_raw().cast_unsigned();
        let job = JOBS.lock().remove(&pid).flatten();
        job.map_or_else(|| calls::terminate(pid, code), |job| calls::terminate_job(&job, code))
            .unwrap_or_default();
    }
}

/// Asks a group that [`hold_group`] knows to end, or ends it. Any other number may be that of a stranger.
pub fn send_to_group(pid: u32, signal: Signal) {
    let is_ours = JOBS.lock().contains_key(&pid);
    if is_ours && (signal == Signal::KILL || calls::press_break(pid).is_err()) {
        send(pid, Signal::KILL);
    }
}

/// Keeps the processes that a command starts in its group, also after the command has ended. Call it at once: one that
/// the command has started before stays outside.
pub fn hold_group(pid: u32) {
    JOBS.lock().insert(pid, calls::job_of(pid).ok());
}

/// Prepares a command that goes on after this process.
///
/// A child inherits all pipes that this process has inherited, whatever its own streams are. A coding agent that reads the
/// answer of a hook to its end would then wait for that child too.
pub fn in_background(command: &mut Command) -> &mut Command {
    // Windows has no documented list of them, and a shell passes on more than the three streams.
    (4..HANDLES).step_by(4).for_each(calls::keep_from_children);
    // With a hidden console of its own, the programs that it starts open no windows.
    command.creation_flags(CREATE_NEW_PROCESS_GROUP | CREATE_NO_WINDOW)
}

/// Does nothing: a console has no way to continue a program.
pub fn suspend() {}

/// Lets a command run in a group of its own, which Ctrl-C misses.
pub fn apart(command: &mut Command) -> &mut Command {
    command.creation_flags(CREATE_NEW_PROCESS_GROUP)
}

/// Does nothing: [`in_background`] has given this process a console of its own.
pub fn leave_terminal() {}

/// Returns the signal that has ended a process.
#[must_use]
pub fn that_ended(status: ExitStatus) -> Option<i32> {
    let code = status.code()?;
    if code == STATUS_CONTROL_C_EXIT {
        return Some(Signal::INT.as_raw());
    }
    (code.cast_unsigned() & 0xFFFF_0000 == ENDED).then_some(code & 0xFFFF)
}

/// Kills a process group when it's dropped. Unlike on Unix, the group keeps running if this process is killed.
#[derive(Debug)]
pub struct GroupGuard(u32);

impl GroupGuard {
    /// Guards the group of a command that was just started with [`apart`].
    #[must_use]
    pub fn new(group: u32) -> Self {
        hold_group(group);
        Self(group)
    }

    /// Stops guarding, and leaves the group running.
    pub fn release(mut self) {
        // No group has this id.
        self.0 = 0;
    }
}

impl Drop for GroupGuard {
    fn drop(&mut self) {
        send_to_group(self.0, Signal::KILL);
    }
}
