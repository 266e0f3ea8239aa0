//! Shows messages on the desktop, using the system's own notification program.

use std::process::{Command, Stdio};

use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::programs::is_installed;

use super::markup::escape_tags;
use crate::message::Message;

/// The AppleScript takes the title and the text as arguments, so neither is ever run as code.
const APPLESCRIPT_ARGS: [&str; 6] = [
    "-e",
    "on run texts",
    "-e",
    "display notification (item 2 of texts) with title (item 1 of texts)",
    "-e",
    "end run",
];

/// A program that shows notifications.
#[derive(Clone, Copy, Debug)]
pub(super) enum DesktopNotifier {
    /// The one on Linux, which interprets markup.
    NotifySend,
    /// The one on macOS.
    Osascript,
}

impl DesktopNotifier {
    /// Finds the one that's installed.
    pub(super) fn find() -> Result<Self, CliError> {
        [Self::NotifySend, Self::Osascript]
            .into_iter()
            .find(|notifier| is_installed(notifier.program()))
            .ok_or_else(not_installed_error)
    }

    /// Shows a message, or prints a warning if that fails.
    pub(super) fn show(self, message: Message) {
        // The desktop has no buttons, so the text has to name the command to run.
        let message = message.without_approve_button();

        let problem = match self.command(&message).output() {
            Ok(output) if output.status.success() => return,
            Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Err(error) => error.to_string(),
        };
        tracing::warn!("{} could not show `{}`: {problem}", self.program(), message.title);
    }

    fn command(self, message: &Message) -> Command {
        let title = &message.title;
        let text = message.text();

        let mut command = Command::new(self.program());
        match self {
            Self::NotifySend => command.args(["--app-name=agentcoord", "--", title, &escape_tags(&text)]),
            Self::Osascript => command.args(APPLESCRIPT_ARGS).args(["--", title, &text]),
        };
        command.stdin(Stdio::null()).stdout(Stdio::null());
        command
    }

    fn program(self) -> &'static str {
        match self {
            Self::NotifySend => "notify-send",
            Self::Osascript => "osascript",
        }
    }
}

fn not_installed_error() -> CliError {
    let message = "could not show desktop notifications: `notify-send` is missing";

    CliError::new(Exit::NotFound, "NOT_FOUND", message)
        .next("on Debian and Ubuntu", "sudo apt install libnotify-bin")
        .next("or get notifications on your phone", "agentcoord notify")
}
