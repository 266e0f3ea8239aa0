//! Takes over the terminal's screen, and restores it when `top` exits or panics.

use std::io;
use std::mem::ManuallyDrop;
use std::time::Duration;

use agentcoord_system::signals::suspend;
use agentcoord_views::error::CliError;
use crossterm::cursor::Show;
use crossterm::event::{DisableBracketedPaste, EnableBracketedPaste};
use crossterm::execute;
use crossterm::terminal::{BeginSynchronizedUpdate, EndSynchronizedUpdate};
use ratatui::{DefaultTerminal, Frame};

use crate::terminal::stdout;

/// How long the stop signal may take to arrive after it was sent.
const SUSPEND_DELAY: Duration = Duration::from_millis(50);

/// The full screen. Dropping it restores the terminal.
pub(super) struct Screen {
    /// Never dropped, because its destructor panics if the terminal is gone.
    terminal: ManuallyDrop<DefaultTerminal>,
}

impl Screen {
    pub(super) fn open() -> Result<Self, CliError> {
        Ok(Self {
            terminal: enter_full_screen()?,
        })
    }

    /// Draws a frame, which the terminal shows all at once.
    pub(super) fn draw(&mut self, render: impl FnOnce(&mut Frame<'_>)) -> Result<(), CliError> {
        execute!(stdout(), BeginSynchronizedUpdate).map_err(terminal_error)?;
        self.terminal.draw(render).map_err(terminal_error)?;
        execute!(stdout(), EndSynchronizedUpdate).map_err(terminal_error)
    }

    /// Restores the terminal while `task` uses it, and then takes it over again.
    pub(super) async fn release_during<T>(&mut self, task: impl Future<Output = T>) -> Result<T, CliError> {
        restore_terminal();
        let output = task.await;

        self.terminal = enter_full_screen()?;
        Ok(output)
    }

    /// Stops the process until the shell resumes it, as Ctrl-Z does in other programs.
    pub(super) async fn suspend(&mut self) -> Result<(), CliError> {
        self.release_during(async {
            suspend();
            std::thread::sleep(SUSPEND_DELAY);
        })
        .await
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        restore_terminal();
    }
}

fn enter_full_screen() -> Result<ManuallyDrop<DefaultTerminal>, CliError> {
    // This also installs a hook that restores the terminal before a panic message is printed.
    let terminal = ratatui::try_init().map_err(terminal_error)?;

    // Bracketed paste keeps pasted text from acting as key presses.
    execute!(stdout(), EnableBracketedPaste).map_err(terminal_error)?;
    Ok(ManuallyDrop::new(terminal))
}

/// Errors are ignored, because a terminal that's gone doesn't need restoring.
fn restore_terminal() {
    execute!(stdout(), EndSynchronizedUpdate, DisableBracketedPaste, Show).unwrap_or_default();

    // After a panic the normal screen is already back, and restoring it again would move the cursor above the message.
    if !std::thread::panicking() {
        ratatui::try_restore().unwrap_or_default();
    }
}

fn terminal_error(cause: io::Error) -> CliError {
    CliError::internal("could not use the terminal", cause)
}

// Windows doesn't have this kind of pseudoterminal.
#[cfg(all(test, unix))]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::Read;
    use std::process::Command;

    use rustix::termios::{LocalModes, tcgetattr};

    use super::*;

    /// Set in the child process, which has a terminal and panics.
    const CHILD_VARIABLE: &str = "AGENTCOORD_TEST_PANICS";

    #[test]
    fn terminal_is_restored_after_a_panic_and_shows_its_message() {
        if std::env::var_os(CHILD_VARIABLE).is_some() {
            let _screen = Screen::open().unwrap();
            panic!("a fault");
        }

        let (mut pty, device) = pty_process::blocking::open().unwrap();
        let mut command = Command::new(std::env::current_exe().unwrap());
        let name = "terminal_is_restored_after_a_panic_and_shows_its_message";
        command
            .args([name, "--nocapture"])
            .env(CHILD_VARIABLE, "1")
            .env("RUST_BACKTRACE", "0");
        let mut child = pty_process::blocking::Command::from(command).spawn(device).unwrap();

        let mut emulator = vt100::Parser::default();
        let mut bytes = [0; 4096];
        while let Ok(read @ 1..) = pty.read(&mut bytes) {
            emulator.process(&bytes[..read]);
        }
        assert!(!child.wait().unwrap().success());

        let screen = emulator.screen();
        assert!(!screen.alternate_screen() && !screen.hide_cursor() && !screen.bracketed_paste());
        assert!(screen.contents().contains("a fault"), "{}", screen.contents());

        let modes = tcgetattr(&pty).unwrap().local_modes;
        assert!(modes.contains(LocalModes::ICANON | LocalModes::ECHO));
    }
}
