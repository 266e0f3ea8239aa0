//! Signals to processes, and those that this process gets.

use std::io::Result;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::task::Poll;

use rustix::process::{Pid, kill_current_process_group, kill_process, kill_process_group, setsid};
use tokio::signal::unix::{SignalKind, signal};

pub use rustix::process::Signal;

/// The signals that ask a process to end.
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
    /// Begins to catch signals.
    ///
    /// # Errors
    /// When the system refuses to catch one.
    pub fn of(signals: &[Signal]) -> Result<Self> {
        let catch = |one: &Signal| Ok((*one, signal(SignalKind::from_raw(one.as_raw()))?));
        signals.iter().map(catch).collect::<Result<_>>().map(Self)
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

/// Returns the number of a process in the form of the system; none for one that no process can have.
pub(crate) fn number(pid: u32) -> Option<Pid> {
    i32::try_from(pid).ok().and_then(Pid::from_raw)
}

/// Sends a signal to a process. One that has ended needs none.
pub fn send(pid: u32, signal: Signal) {
    if let Some(pid) = number(pid) {
        kill_process(pid, signal).unwrap_or_default();
    }
}

/// Sends a signal to a group of processes, which has the number of the one that [`apart`] has started. All of them may
/// have ended.
pub fn send_to_group(pid: u32, signal: Signal) {
    if let Some(pid) = number(pid) {
        kill_process_group(pid, signal).unwrap_or_default();
    }
}

/// Stops the processes of this group, as Ctrl-Z does. Without a shell that could continue them, the system ignores it.
pub fn suspend() {
    kill_current_process_group(Signal::TSTP).unwrap_or_default();
}

/// Lets a command run in a group of its own, which signals to the group of this process miss.
pub fn apart(command: &mut Command) -> &mut Command {
    std::os::unix::process::CommandExt::process_group(command, 0)
}

/// Does nothing: the processes that a command starts stay in its group.
pub fn hold_group(_: u32) {}

/// Does nothing for a command that goes on after this process: it gets only the streams that it is given.
pub fn in_background(command: &mut Command) -> &mut Command {
    command
}

/// Leaves the terminal and the group of the process that has started this one, so that their signals miss it.
pub fn leave_terminal() {
    // It may lead a session already.
    setsid().map(drop).unwrap_or_default();
}

/// Returns the signal that has ended a process.
#[must_use]
pub fn that_ended(status: ExitStatus) -> Option<i32> {
    std::os::unix::process::ExitStatusExt::signal(&status)
}

/// Kills a process group when it's dropped, and also if this process is killed first.
#[derive(Debug)]
pub struct GroupGuard {
    group: u32,
    watchdog: Option<Child>,
}

impl GroupGuard {
    /// Guards the group of a command that was started with [`apart`].
    #[must_use]
    pub fn new(group: u32) -> Self {
        // The watchdog reads from a pipe that only this process holds, so the read ends when this process does.
        let mut shell = Command::new("/bin/sh");
        shell
            .args(["-c", r#"read -r line; kill -9 "-$0""#, &group.to_string()])
            .current_dir("/");
        apart(&mut shell)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());

        // Without a watchdog, the group is still killed on drop.
        Self {
            group,
            watchdog: shell.spawn().ok(),
        }
    }

    /// Stops guarding, and leaves the group running.
    pub fn release(mut self) {
        // No process has this id, so dropping the guard only stops the watchdog.
        self.group = 0;
    }
}

impl Drop for GroupGuard {
    fn drop(&mut self) {
        send_to_group(self.group, Signal::KILL);
        if let Some(watchdog) = &mut self.watchdog {
            // These fail only if it has already exited.
            drop(watchdog.kill());
            drop(watchdog.wait());
        }
    }
}
