//! The whole screen of the terminal, which is given back when `top` ends, also after a panic.

use std::io;
use std::mem::ManuallyDrop;
use std::time::Duration;

use agentcoord_system::signals::suspend;
use crossterm::cursor::Show;
use crossterm::event::{DisableBracketedPaste, EnableBracketedPaste};
use crossterm::execute;
use crossterm::terminal::{BeginSynchronizedUpdate, EndSynchronizedUpdate};
use ratatui::{DefaultTerminal, Frame};

use crate::error::CliError;
use crate::output::stdout;

/// The screen. Dropping this restores the terminal.
pub(super) struct Screen {
    /// Not dropped, because its end panics when the terminal is gone.
    terminal: ManuallyDrop<DefaultTerminal>,
}

impl Screen {
    /// Takes the screen.
    ///
    /// # Errors
    /// When there is no terminal.
    pub(super) fn open() -> Result<Self, CliError> {
        Ok(Self { terminal: take()? })
    }

    /// Draws a picture. The terminal shows it all at once.
    ///
    /// # Errors
    /// When the terminal is gone.
    pub(super) fn draw(&mut self, picture: impl FnOnce(&mut Frame<'_>)) -> Result<(), CliError> {
        let draw = || {
            execute!(stdout(), BeginSynchronizedUpdate)?;
            self.terminal.draw(picture)?;
            execute!(stdout(), EndSynchronizedUpdate)
        };
        draw().map_err(|cause| failed(&cause))
    }

    /// Gives the terminal back while something else uses it.
    ///
    /// # Errors
    /// When the terminal is gone.
    pub(super) async fn aside<T>(&mut self, other: impl Future<Output = T>) -> Result<T, CliError> {
        restore();
        let outcome = other.await;
        self.terminal = take()?;
        Ok(outcome)
    }

    /// Stops the process, as Ctrl-Z does elsewhere, until the shell continues it.
    ///
    /// # Errors
    /// When the terminal is gone.
    pub(super) async fn suspend(&mut self) -> Result<(), CliError> {
        let stopped = async {
            suspend();
            // The signal may arrive a moment later.
            std::thread::sleep(Duration::from_millis(50));
        };
        self.aside(stopped).await
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        restore();
    }
}

fn take() -> Result<ManuallyDrop<DefaultTerminal>, CliError> {
    // This also restores the terminal before the message of a panic is printed.
    let terminal = ratatui::try_init().map_err(|cause| failed(&cause))?;
    // Pasted text cannot press keys.
    execute!(stdout(), EnableBracketedPaste).map_err(|cause| failed(&cause))?;
    Ok(ManuallyDrop::new(terminal))
}

/// Restores the terminal. One that is gone needs it no more.
fn restore() {
    execute!(stdout(), EndSynchronizedUpdate, DisableBracketedPaste, Show).unwrap_or_default();
    // After a panic, the normal screen is back already, with the message below the cursor.
    if !std::thread::panicking() {
        ratatui::try_restore().unwrap_or_default();
    }
}

fn failed(cause: &io::Error) -> CliError {
    CliError::internal("the terminal cannot be used", cause)
}

// Windows has no pseudoterminals of this kind.
#[cfg(all(test, unix))]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::Read;
    use std::process::Command;

    use rustix::termios::{LocalModes, tcgetattr};

    use super::*;

    /// Tells the second process, which has a terminal, from the first one.
    const PANICS: &str = "AGENTCOORD_TEST_PANICS";

    #[test]
    fn terminal_is_restored_after_a_panic_and_shows_its_message() {
        if std::env::var_os(PANICS).is_some() {
            let _screen = Screen::open().unwrap();
            panic!("a fault");
        }
        let (mut person, device) = pty_process::blocking::open().unwrap();
        let mut command = Command::new(std::env::current_exe().unwrap());
        let name = "terminal_is_restored_after_a_panic_and_shows_its_message";
        command
            .args([name, "--nocapture"])
            .env(PANICS, "1")
            .env("RUST_BACKTRACE", "0");
        let mut child = pty_process::blocking::Command::from(command).spawn(device).unwrap();
        let mut emulator = vt100::Parser::default();
        let mut bytes = [0; 4096];
        while let Ok(read @ 1..) = person.read(&mut bytes) {
            emulator.process(&bytes[..read]);
        }
        assert!(!child.wait().unwrap().success());
        let screen = emulator.screen();
        assert!(!screen.alternate_screen() && !screen.hide_cursor() && !screen.bracketed_paste());
        assert!(screen.contents().contains("a fault"), "{}", screen.contents());
        assert!(
            tcgetattr(&person)
                .unwrap()
                .local_modes
                .contains(LocalModes::ICANON | LocalModes::ECHO)
        );
    }
}
