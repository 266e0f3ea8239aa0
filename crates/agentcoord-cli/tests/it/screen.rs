//! The screen of a command, as a terminal emulator shows it.

use std::io::{Read, Write};
use std::time::Instant;

use agentcoord_testkit::TEST_TIMEOUT;
use pty_process::Size;
use pty_process::blocking::{Command, Pty};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::termios::{LocalModes, tcgetattr};

use crate::terminal::{Running, Terminal};

/// Columns and rows.
pub(crate) type Dimensions = (u16, u16);

/// A terminal with a command, which is its session.
pub(crate) struct Screen {
    person: Pty,
    emulator: vt100::Parser<Picture>,
}

/// Whether a picture is being drawn. A terminal shows it when it is complete.
#[derive(Default)]
struct Picture {
    is_begun: bool,
}

impl vt100::Callbacks for Picture {
    fn set_window_title(&mut self, _: &mut vt100::Screen, title: &[u8]) {
        panic!("the command sets the title of the window to {}", title.escape_ascii());
    }

    fn unhandled_csi(&mut self, _: &mut vt100::Screen, first: Option<u8>, _: Option<u8>, what: &[&[u16]], end: char) {
        if first == Some(b'?') && what == [[2026]] {
            self.is_begun = end == 'h';
        }
    }
}

impl Terminal {
    /// Starts a command on a terminal of this size.
    pub(crate) fn on_screen(&self, (columns, rows): Dimensions, words: &[&str]) -> (Running, Screen) {
        let (person, device) = pty_process::blocking::open().unwrap();
        person.resize(Size::new(rows, columns)).unwrap();
        let running = Running(Command::from(self.command(words)).spawn(device).unwrap());
        let (columns, rows) = (columns.try_into().unwrap(), rows.try_into().unwrap());
        (
            running,
            Screen {
                person,
                emulator: vt100::Parser::new_with_callbacks(rows, columns, 0, Picture::default()),
            },
        )
    }
}

impl Screen {
    /// Changes the size of the window. The kernel tells the command.
    pub(crate) fn resize(&mut self, (columns, rows): Dimensions) {
        let size = (rows.try_into().unwrap(), columns.try_into().unwrap());
        self.emulator.screen_mut().set_size(size.0, size.1);
        self.person.resize(Size::new(rows, columns)).unwrap();
    }

    pub(crate) fn press(&mut self, keys: &str) {
        self.person.write_all(keys.as_bytes()).unwrap();
    }

    /// Waits until the screen fulfils a condition, and returns its text.
    pub(crate) fn until(&mut self, condition: impl Fn(&str) -> bool) -> String {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let text = self.text();
            if !self.emulator.callbacks().is_begun && condition(&text) {
                return text;
            }
            let left = Timespec::try_from(deadline.saturating_duration_since(Instant::now())).unwrap();
            let ready = poll(&mut [PollFd::new(&self.person, PollFlags::IN)], Some(&left)).unwrap();
            assert!(
                ready > 0 && self.read(),
                "the screen stayed like this, or the command has ended:\n{text}"
            );
        }
    }

    /// Waits until the screen shows a text, and returns all of it.
    pub(crate) fn shows(&mut self, wanted: &str) -> String {
        self.until(|text| text.contains(wanted))
    }

    /// Reads what the command still writes, until it has ended.
    pub(crate) fn drain(&mut self) -> String {
        while self.read() {}
        self.text()
    }

    /// Returns whether the terminal is as a shell expects it: the normal screen, a cursor, and lines instead of keys.
    pub(crate) fn is_restored(&self) -> bool {
        let screen = self.emulator.screen();
        let modes = tcgetattr(&self.person).unwrap().local_modes;
        let lines = modes.contains(LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG);
        lines && !screen.alternate_screen() && !screen.hide_cursor() && !screen.bracketed_paste()
    }

    fn text(&self) -> String {
        self.emulator
            .screen()
            .contents()
            .lines()
            .map(|line| line.trim_end().to_owned() + "\n")
            .collect()
    }

    /// Returns false when no process uses the terminal any more.
    fn read(&mut self) -> bool {
        let mut bytes = [0; 4096];
        let Ok(read @ 1..) = self.person.read(&mut bytes) else {
            return false;
        };
        self.emulator.process(&bytes[..read]);
        true
    }
}
