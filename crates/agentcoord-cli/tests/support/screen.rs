//! Runs a command in a terminal emulator, to see what a user would see.

use std::io::{Read, Write};
use std::time::Instant;

use agentcoord_testkit::TEST_TIMEOUT;
use pty_process::Size;
use pty_process::blocking::{Command, Pty};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::termios::{LocalModes, tcgetattr};

use super::terminal::{Running, Terminal};

/// Columns and rows.
pub(crate) type Dimensions = (u16, u16);

/// A pseudo-terminal whose session leader is the command under test.
pub(crate) struct Screen {
    pty: Pty,
    emulator: vt100::Parser<FrameTracker>,
}

/// Tracks synchronized output (mode 2026), during which a terminal hides the unfinished frame.
#[derive(Default)]
struct FrameTracker {
    is_drawing: bool,
}

impl vt100::Callbacks for FrameTracker {
    fn set_window_title(&mut self, _: &mut vt100::Screen, title: &[u8]) {
        panic!("the command set the window title to {}", title.escape_ascii());
    }

    fn unhandled_csi(
        &mut self,
        _: &mut vt100::Screen,
        prefix: Option<u8>,
        _: Option<u8>,
        params: &[&[u16]],
        action: char,
    ) {
        if prefix == Some(b'?') && params == [[2026]] {
            self.is_drawing = action == 'h';
        }
    }
}

impl Terminal {
    /// Starts a command on a terminal of this size.
    pub(crate) fn on_screen(&self, (columns, rows): Dimensions, args: &[&str]) -> (Running, Screen) {
        let (pty, pts) = pty_process::blocking::open().unwrap();
        pty.resize(Size::new(rows, columns)).unwrap();
        let running = Running(Command::from(self.command(args)).spawn(pts).unwrap());

        let emulator = vt100::Parser::new_with_callbacks(
            rows.try_into().unwrap(),
            columns.try_into().unwrap(),
            0,
            FrameTracker::default(),
        );
        (running, Screen { pty, emulator })
    }
}

impl Screen {
    /// Resizes the window, which sends SIGWINCH to the command.
    pub(crate) fn resize(&mut self, (columns, rows): Dimensions) {
        let screen = self.emulator.screen_mut();
        screen.set_size(rows.try_into().unwrap(), columns.try_into().unwrap());
        self.pty.resize(Size::new(rows, columns)).unwrap();
    }

    pub(crate) fn press(&mut self, keys: &str) {
        self.pty.write_all(keys.as_bytes()).unwrap();
    }

    /// Waits until the screen satisfies a condition, and returns its text.
    pub(crate) fn until(&mut self, condition: impl Fn(&str) -> bool) -> String {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let text = self.text();
            if !self.emulator.callbacks().is_drawing && condition(&text) {
                return text;
            }

            let timeout = Timespec::try_from(deadline.saturating_duration_since(Instant::now())).unwrap();
            let ready = poll(&mut [PollFd::new(&self.pty, PollFlags::IN)], Some(&timeout)).unwrap();
            assert!(
                ready > 0 && self.read(),
                "timed out, or the command exited, with this on screen:\n{text}"
            );
        }
    }

    /// Waits until the screen contains `expected`, and returns its full text.
    pub(crate) fn shows(&mut self, expected: &str) -> String {
        self.until(|text| text.contains(expected))
    }

    /// Reads the remaining output until the command exits, and returns the screen's text.
    pub(crate) fn drain(&mut self) -> String {
        while self.read() {}
        self.text()
    }

    /// Returns whether the terminal is as a shell expects it: main screen, visible cursor and cooked mode.
    pub(crate) fn is_restored(&self) -> bool {
        let screen = self.emulator.screen();
        let modes = tcgetattr(&self.pty).unwrap().local_modes;
        let is_cooked = modes.contains(LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG);
        is_cooked && !screen.alternate_screen() && !screen.hide_cursor() && !screen.bracketed_paste()
    }

    pub(crate) fn starts_in_bold(&self) -> bool {
        self.emulator.screen().cell(0, 0).unwrap().bold()
    }

    fn text(&self) -> String {
        self.emulator
            .screen()
            .contents()
            .lines()
            .map(|line| line.trim_end().to_owned() + "\n")
            .collect()
    }

    /// Feeds output to the emulator. Returns false once every process has closed the terminal.
    fn read(&mut self) -> bool {
        let mut bytes = [0; 4096];
        let Ok(length @ 1..) = self.pty.read(&mut bytes) else {
            return false;
        };
        self.emulator.process(&bytes[..length]);
        true
    }
}
