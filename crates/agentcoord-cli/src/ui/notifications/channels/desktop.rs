//! Shows messages on the desktop, with the program that each system has for this.

use std::process::{Command, Stdio};

use super::message::Message;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::complain;
use crate::process::search::is_installed;

/// The programs: that of Linux, which reads markup, and that of macOS.
const PROGRAMS: [&str; 2] = ["notify-send", "osascript"];
/// The script for macOS. It takes the texts as arguments, so none of them is a script.
const SCRIPT: [&str; 6] = [
    "-e",
    "on run texts",
    "-e",
    "display notification (item 2 of texts) with title (item 1 of texts)",
    "-e",
    "end run",
];

/// Returns the program of this system.
///
/// # Errors
/// `NOT_FOUND` when there is none.
pub(super) fn program() -> Result<&'static str, CliError> {
    PROGRAMS
        .into_iter()
        .find(|program| is_installed(program))
        .ok_or_else(|| {
            let error = CliError::new(
                Exit::NotFound,
                "NOT_FOUND",
                "this machine shows no notifications: `notify-send` is missing",
            );
            error
                .next("on Debian and Ubuntu", "sudo apt install libnotify-bin")
                .next("on your phone", "agentcoord notify")
        })
}

/// Shows a message. Approvals are decided with a command, which the text names.
pub(super) fn show(program: &str, message: Message) {
    let message = message.without_approval();
    let (title, text) = (&message.title, message.text());
    let mut command = Command::new(program);
    match program {
        "osascript" => command.args(SCRIPT).args([title, &text]),
        _ => {
            let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
            command.args(["--app-name=agentcoord", "--", title, &text])
        }
    };
    let done = command.stdin(Stdio::null()).stdout(Stdio::null()).output();
    let problem = match done {
        Ok(output) if output.status.success() => return,
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    complain(&format!("warning: {program} did not show `{title}`: {problem}\n"));
}
