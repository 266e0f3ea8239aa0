//! Reads keys from the terminal, and detects when stdout is closed.

use std::io::{stdin, stdout};
use std::os::fd::AsFd;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::process::getpgrp;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr};

/// Returns whether this process group is in the foreground, and so gets keyboard signals. Returns `None` if there's no
/// terminal.
#[must_use]
pub fn is_foreground() -> Option<bool> {
    tcgetpgrp(stdin()).ok().map(|foreground| foreground == getpgrp())
}

/// Waits until whatever is reading stdout goes away. A command that only waits needs this, because it never writes.
/// Returns false if that can't be detected, in which case the next write will report the error.
#[must_use]
pub fn wait_for_stdout_close() -> bool {
    wait_for_hangup(&stdout())
}

fn wait_for_hangup(output: &impl AsFd) -> bool {
    // Linux reports a hangup even if no events are requested, but macOS then watches nothing.
    let mut watched = [PollFd::new(output, PollFlags::HUP)];

    loop {
        match poll(&mut watched, None) {
            // macOS also returns for a device that it can't watch, such as /dev/null.
            Ok(_) => return watched[0].revents().intersects(PollFlags::HUP | PollFlags::ERR),
            Err(Errno::INTR) => {}
            Err(_) => return false,
        }
    }
}

/// A terminal that delivers each key immediately, without echoing it. Dropping this restores the terminal.
#[derive(Debug)]
pub struct Keys {
    original: Termios,
}

impl Keys {
    /// Switches the terminal to this mode. Returns `None` if there's no terminal, or if the process is in the
    /// background, where reading would suspend it.
    #[must_use]
    pub fn read_singly() -> Option<Self> {
        let original = tcgetattr(stdin()).ok()?;
        if is_foreground() == Some(false) {
            return None;
        }

        let mut keys = original.clone();
        keys.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        tcsetattr(stdin(), OptionalActions::Now, &keys).ok()?;
        Some(Self { original })
    }
}

impl Drop for Keys {
    fn drop(&mut self) {
        // If the terminal is gone, there's nothing to restore.
        tcsetattr(stdin(), OptionalActions::Now, &self.original).unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn a_closed_pipe_or_socket_is_noticed() {
        let (reader, pipe) = std::io::pipe().expect("a pipe");
        let (peer, socket) = UnixStream::pair().expect("a socket");
        let waiter = std::thread::spawn(move || [wait_for_hangup(&pipe), wait_for_hangup(&socket)]);

        drop((reader, peer));
        assert_eq!(waiter.join().expect("no panic"), [true, true]);
    }
}
